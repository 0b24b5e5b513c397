package kind

import "github.com/apiary-relay/apiary/pkg/nostr"

// unsupportedKinds lists the kinds of Buzz that Apiary does not implement. Buzz's apps take OK true as proof
// that a feature exists, so these kinds must not be stored like unregistered ones.
//
// Databases can hold such events from a time when the kind was unregistered. Only its author reads one that
// Buzz would not have stored.
var unsupportedKinds = []Info{
	{
		First: nostr.KindRelaySetGrant, Name: "RelaySetGrant",
		Description: "give a member a community grant",
		Rules:       Rules{Class: Unstored, Scope: Global, Sender: Unsupported},
	},
	{
		First: nostr.KindAllowlistRemove, Name: "AllowlistRemove", Source: "NIP-FI",
		Description: "remove a key from the sign-in allowlist",
		Rules:       Rules{Scope: Global, Sender: Unsupported, Readers: Author},
	},
	{
		First: nostr.KindChangeSoloRole, Name: "ChangeSoloRole",
		Description: "change a role in a chat with an agent",
		Rules:       Rules{Scope: Channel, Sender: Unsupported},
	},
	{
		First: nostr.KindGovernanceCommand, Name: "GovernanceCommand", Source: "NIP-GG",
		Description: "change a repository's rules",
		Rules:       Rules{Scope: Global, Sender: Unsupported, Readers: Author},
	},
	{
		First: nostr.KindGitEvidence, Name: "GitEvidence", Source: "NIP-GG",
		Description: "review or check of a commit",
		Rules:       Rules{Scope: Global, Sender: Unsupported, Readers: Author},
	},
	{
		First: nostr.KindGitGrant, Name: "GitGrant", Source: "NIP-GG",
		Description: "give an agent access to a repository",
		Rules:       Rules{Scope: Global, Sender: Unsupported, Readers: Author},
	},
	{
		First: nostr.KindReadStateChanged, Name: "ReadStateChanged",
		Description: "notice that read state in /buzz/v1 changed",
		Rules:       Rules{Scope: Global, Sender: Unsupported},
	},
	{
		First: nostr.KindEmojiEntry, Name: "EmojiEntry", Source: "NIP-CE",
		Description: "one custom emoji",
		Rules:       Rules{Scope: Global, Sender: Unsupported},
	},
	{
		First: nostr.KindAgentRoleGrant, Name: "AgentRoleGrant", Source: "NIP-OA",
		Description: "give a group one of an agent's roles",
		Rules:       Rules{Scope: Global, Sender: Unsupported},
	},
	{
		First: nostr.KindVerifiedProfile, Name: "VerifiedProfile", Source: "NIP-85",
		Description: "name that the relay has verified",
		Rules:       Rules{Scope: Global, Sender: Unsupported},
	},
	{
		First: nostr.KindMembershipSnapshot, Name: "MembershipSnapshot", Source: "NIP-CL",
		Description: "summary of the reader's memberships",
		Rules:       Rules{Class: Unstored, Scope: Channel, Sender: Unsupported},
	},
	{
		First: nostr.KindPublicMembership, Name: "PublicMembership", Source: "NIP-CL",
		Description: "summary of an open channel's members",
		Rules:       Rules{Class: Unstored, Scope: Channel, Sender: Unsupported},
	},
	{
		First: nostr.KindGovernanceState, Name: "GovernanceState", Source: "NIP-GG",
		Description: "a repository's rules",
		Rules:       Rules{Scope: Global, Sender: Unsupported, Readers: Author},
	},
	{
		First: nostr.KindStaffRole, Name: "StaffRole", Source: "NIP-SR",
		Description: "the reader's role among the relay's staff",
		Rules:       Rules{Scope: Global, Sender: Unsupported, Readers: Author},
	},
	{
		First: nostr.KindArtifact, Name: "Artifact", Source: "NIP-AR",
		Description: "revision of an editable record",
		Rules:       Rules{Scope: Channel, Sender: Unsupported},
	},
	{
		First: nostr.KindArtifactRemoval, Name: "ArtifactRemoval", Source: "NIP-AR",
		Description: "notice that an artifact left a channel",
		Rules:       Rules{Scope: Channel, Sender: Unsupported, Readers: Author},
	},
	{
		First: nostr.KindHuddleLiveness, Name: "HuddleLiveness",
		Description: "notice that a huddle is active",
		Rules:       Rules{Scope: Channel, Sender: Unsupported, Readers: Author},
	},
}
