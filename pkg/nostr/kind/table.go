package kind

import (
	"cmp"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// table lists the registered kinds in ascending order. withDefaults fills in the derived fields.
var table = slices.SortedFunc(slices.Values(slices.Concat(standardKinds, workspaceKinds, unsupportedKinds)),
	func(a, b Info) int { return cmp.Compare(a.First, b.First) })

// standardKinds lists the kinds below 40000, whose ranges are defined by NIP-01.
var standardKinds = []Info{
	{
		First: nostr.KindMetadata, Name: "Metadata", Description: "user metadata", Source: "NIP-01",
		Rules: Rules{Scope: Global, Searchable: true},
	},
	{
		First: nostr.KindText, Name: "Text", Description: "text note", Source: "NIP-01",
		Rules: Rules{Searchable: true, Feeds: Mentions},
	},
	{
		First: nostr.KindContacts, Name: "Contacts", Description: "follow list", Source: "NIP-02",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindDirectMessage, Name: "DirectMessage",
		Description: "encrypted direct message", Source: "NIP-04",
		Rules: Rules{Readers: Parties},
	},
	{
		First: nostr.KindDeletion, Name: "Deletion", Description: "deletion request", Source: "NIP-09",
		Rules: Rules{Scope: Target, MaxAge: AnyAge},
	},
	{First: nostr.KindRepost, Name: "Repost", Description: "repost of a text note", Source: "NIP-18"},
	{
		First: nostr.KindReaction, Name: "Reaction", Description: "reaction", Source: "NIP-25",
		Rules: Rules{Scope: Target, Triggers: true},
	},
	{
		First: nostr.KindChat, Name: "Chat", Description: "chat message in a channel", Source: "NIP-C7",
		Rules: Rules{Scope: Channel, Searchable: true, Triggers: true, Feeds: Mentions | Activity},
	},
	{First: nostr.KindThread, Name: "Thread", Description: "thread", Source: "NIP-7D", Rules: Rules{Searchable: true}},
	{First: nostr.KindGenericRepost, Name: "GenericRepost", Description: "repost of another kind", Source: "NIP-18"},
	{
		First: nostr.KindPublicChatMetadata, Name: "PublicChatMetadata",
		Description: "public chat metadata", Source: "NIP-28",
	},
	{
		First: nostr.KindVanish, Name: "Vanish", Description: "request to vanish", Source: "NIP-62",
		Rules: Rules{Scope: Global, MaxAge: AnyAge},
	},
	{
		First: nostr.KindAppData, Name: "AppData", Description: "application data that is not replaceable",
		Source: "NIP-78", Rules: Rules{Scope: Global, Readers: Author},
	},
	{
		First: nostr.KindGiftWrap, Name: "GiftWrap",
		Description: "gift wrap, signed with a one-time key", Source: "NIP-59",
		Rules: Rules{Scope: Global, Sender: WebSocketOnly, Readers: Parties, Constraint: OwnP, MaxAge: giftWrapAge},
	},
	{
		First: nostr.KindFileMetadata, Name: "FileMetadata", Description: "file metadata", Source: "NIP-94",
		Rules: Rules{Searchable: true},
	},
	{First: nostr.KindComment, Name: "Comment", Description: "comment", Source: "NIP-22", Rules: Rules{Searchable: true}},
	{First: nostr.KindGitPatch, Name: "GitPatch", Description: "patch", Source: "NIP-34"},
	{
		First: nostr.KindGitPullRequest, Name: "GitPullRequest", Description: "pull request", Source: "NIP-34",
		Rules: Rules{Searchable: true, Feeds: Mentions},
	},
	{
		First: nostr.KindGitPullRequestUpdate, Name: "GitPullRequestUpdate",
		Description: "pull request update", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitIssue, Name: "GitIssue", Description: "issue", Source: "NIP-34",
		Rules: Rules{Searchable: true, Feeds: Mentions},
	},
	{
		First: nostr.KindGitStatusOpen, Name: "GitStatusOpen", Description: "status: open", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitStatusMerged, Name: "GitStatusMerged",
		Description: "status: merged or resolved", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitStatusClosed, Name: "GitStatusClosed", Description: "status: closed", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitStatusDraft, Name: "GitStatusDraft", Description: "status: draft", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindReport, Name: "Report", Description: "report", Source: "NIP-56",
		Rules: Rules{Scope: Global, Readers: Moderators},
	},
	{
		First: nostr.KindRelayMemberAdded, Name: "RelayMemberAdded", Description: "member added", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindRelayMemberRemoved, Name: "RelayMemberRemoved",
		Description: "member removed", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindIdentityArchived, Name: "IdentityArchived", Description: "identity archived", Source: "NIP-IA",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindIdentityUnarchived, Name: "IdentityUnarchived",
		Description: "identity unarchived", Source: "NIP-IA",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindPutUser, Name: "PutUser", Description: "add a member or set its roles", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindRemoveUser, Name: "RemoveUser", Description: "remove a member", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindEditMetadata, Name: "EditMetadata", Description: "edit a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: 9003, Last: 9004, Description: "reserved for channel moderation", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindDeleteEvent, Name: "DeleteEvent",
		Description: "delete an event from a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: 9006, Description: "reserved for channel moderation", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindCreateChannel, Name: "CreateChannel", Description: "create a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindDeleteChannel, Name: "DeleteChannel", Description: "delete a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindCreateInvite, Name: "CreateInvite", Description: "create an invite code", Source: "NIP-29",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindUpdatePinList, Name: "UpdatePinList", Description: "pin events in a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: 9011, Last: 9020, Description: "reserved for channel moderation", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindJoinRequest, Name: "JoinRequest", Description: "request to join a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindLeaveRequest, Name: "LeaveRequest", Description: "leave a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindRelayAddMember, Name: "RelayAddMember", Description: "add a member to the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayRemoveMember, Name: "RelayRemoveMember",
		Description: "remove a member from the community",
		Rules:       Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayChangeRole, Name: "RelayChangeRole",
		Description: "change a member's role in the community",
		Rules:       Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelaySetProfile, Name: "RelaySetProfile",
		Description: "set the community's icon and display settings",
		Rules:       Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindIdentityArchiveRequest, Name: "IdentityArchiveRequest",
		Description: "request to archive an identity", Source: "NIP-IA",
		Rules: Rules{Scope: Global, Sender: Command, Shape: Shape{OneP: true}},
	},
	{
		First: nostr.KindIdentityUnarchiveRequest, Name: "IdentityUnarchiveRequest",
		Description: "request to unarchive an identity", Source: "NIP-IA",
		Rules: Rules{Scope: Global, Sender: Command, Shape: Shape{OneP: true}},
	},
	{
		First: nostr.KindRevokeAgent, Name: "RevokeAgent", Description: "revoke the key of one of the author's agents",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindBan, Name: "Ban", Description: "ban a key from the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindUnban, Name: "Unban", Description: "lift a ban",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindTimeout, Name: "Timeout", Description: "time out a user",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindUntimeout, Name: "Untimeout", Description: "lift a timeout",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindResolveReport, Name: "ResolveReport", Description: "resolve or dismiss a report",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindMuteList, Name: "MuteList", Description: "mute list", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindPinList, Name: "PinList", Description: "pinned notes", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindRelayList, Name: "RelayList", Description: "relay list", Source: "NIP-65",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindBookmarkList, Name: "BookmarkList", Description: "bookmarks", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindEmojiList, Name: "EmojiList", Description: "preferred emojis", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindAgentProfile, Name: "AgentProfile", Description: "agent profile and channel invitation policy",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindRelayMembers, Name: "RelayMembers", Description: "list of members", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindArchivedIdentities, Name: "ArchivedIdentities",
		Description: "list of archived identities", Source: "NIP-IA",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{First: nostr.KindPresence, Name: "Presence", Description: "user presence", Rules: Rules{Sender: WebSocketOnly}},
	{First: nostr.KindTyping, Name: "Typing", Description: "typing indicator"},
	{
		First: nostr.KindAgentPresence, Name: "AgentPresence", Description: "presence of the author's agents",
		Rules: Rules{Scope: Global, Sender: WebSocketOnly},
	},
	{
		First: nostr.KindReadPositions, Name: "ReadPositions", Description: "notice that read positions moved",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Owner, Constraint: OwnP},
	},
	{
		First: nostr.KindNotificationsChanged, Name: "NotificationsChanged",
		Description: "notice that notification settings changed",
		Rules:       Rules{Scope: Global, Sender: Relay, Readers: Owner, Constraint: OwnP},
	},
	{
		First: nostr.KindHistoryChanged, Name: "HistoryChanged",
		Description: "notice that a channel's history changed without an event",
		Rules:       Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindLiveGiftWrap, Name: "LiveGiftWrap", Description: "ephemeral gift wrap", Source: "NIP-59",
		Rules: Rules{Scope: Global, Sender: WebSocketOnly, Readers: Parties, MaxAge: giftWrapAge},
	},
	{
		First: nostr.KindAuth, Name: "Auth", Description: "client authentication", Source: "NIP-42",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: AuthToken},
	},
	{
		First: nostr.KindPairing, Name: "Pairing", Description: "device pairing", Source: "NIP-AB",
		Rules: Rules{Scope: Global, Sender: WebSocketOnly},
	},
	{
		First: nostr.KindAgentFrame, Name: "AgentFrame",
		Description: "encrypted agent telemetry or control", Source: "NIP-AO",
		// An owner subscribes to their agents' keys, to get the commands that their other devices send.
		Rules: Rules{Scope: Global, Readers: Parties, Constraint: AnyP, Shape: Shape{OneP: true, Encrypted: true}},
	},
	{
		// The relay signs it with the agent's key.
		First: nostr.KindTurnProgress, Name: "TurnProgress", Description: "progress of a hosted agent's turn",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindBlossomAuth, Name: "BlossomAuth", Description: "Blossom authorization", Source: "BUD-01",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: AuthToken},
	},
	{
		First: nostr.KindIdentityBinding, Name: "IdentityBinding",
		Description: "proof that a key belongs to an identity",
		Rules:       Rules{Class: Unstored, Scope: Global, Sender: AuthToken},
	},
	{
		First: nostr.KindListenerAuth, Name: "ListenerAuth", Description: "consent to a listener's access to mentions",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: AuthToken},
	},
	{
		First: nostr.KindHuddleReaction, Name: "HuddleReaction", Description: "emoji in a huddle",
		Rules: Rules{Scope: Channel, Sender: WebSocketOnly},
	},
	{
		First: nostr.KindHTTPAuth, Name: "HTTPAuth", Description: "HTTP authentication", Source: "NIP-98",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: AuthToken},
	},
	{
		First: nostr.KindIdentityAssertion, Name: "IdentityAssertion",
		Description: "proof of a company identity", Source: "NIP-FI",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: AuthToken},
	},
	{
		First: nostr.KindRelayJoinRequest, Name: "RelayJoinRequest",
		Description: "join the relay with an invite code", Source: "NIP-43",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayInvite, Name: "RelayInvite",
		Description: "invite code, issued by the relay on request", Source: "NIP-43",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindRelayLeaveRequest, Name: "RelayLeaveRequest", Description: "leave the relay", Source: "NIP-43",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindFollowSet, Name: "FollowSet", Description: "follow set", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindBookmarkSet, Name: "BookmarkSet", Description: "bookmark set", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindArticle, Name: "Article", Description: "long-form article", Source: "NIP-23",
		Rules: Rules{Searchable: true},
	},
	{
		First: nostr.KindEmojiSet, Name: "EmojiSet", Description: "emoji set", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindReadState, Name: "ReadState",
		Description: "application data, such as NIP-RS read positions", Source: "NIP-78",
		Rules: Rules{Scope: Global, Readers: Author},
	},
	{
		First: nostr.KindAgentMemory, Name: "AgentMemory", Description: "an agent's memory (engram)", Source: "NIP-AE",
		Rules: Rules{
			Scope: Global, Readers: Parties, Constraint: OwnAuthorOrP,
			Shape: Shape{D: HashDTag, OneP: true, Encrypted: true},
		},
	},
	{
		First: nostr.KindPersona, Name: "Persona", Description: "agent persona",
		Rules: Rules{Scope: Global, Readers: Shared, Shape: Shape{D: SlugDTag}},
	},
	{
		First: nostr.KindTeam, Name: "Team", Description: "team of agents",
		Rules: Rules{Scope: Global, Shape: Shape{D: NonEmptyDTag}},
	},
	{
		First: nostr.KindManagedAgent, Name: "ManagedAgent", Description: "public state of a managed agent",
		Rules: Rules{Scope: Global, Shape: Shape{D: NonEmptyDTag}},
	},
	{
		First: nostr.KindTeamCatalog, Name: "TeamCatalog", Description: "shareable agent team, including its members",
		Rules: Rules{Scope: Global, Readers: Shared, Shape: Shape{D: NonEmptyDTag}},
	},
	{
		First: nostr.KindPrivateManagedAgent, Name: "PrivateManagedAgent",
		Description: "private state of a managed agent",
		Rules: Rules{
			Scope: Global, Readers: Author, Constraint: OwnAuthor,
			Shape: Shape{D: NonEmptyDTag, Encrypted: true},
		},
	},
	{
		First: nostr.KindReminder, Name: "Reminder", Description: "personal reminder", Source: "NIP-ER",
		Rules: Rules{Shape: Shape{D: NonEmptyDTag}, Scope: Global, Readers: Author, Constraint: OwnAuthor},
	},
	{
		First: nostr.KindUserStatus, Name: "UserStatus", Description: "user status", Source: "NIP-38",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindPushLease, Name: "PushLease", Description: "push notification lease", Source: "NIP-PL",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author, Constraint: OwnAuthor},
	},
	{
		First: nostr.KindSendLater, Name: "SendLater", Description: "message to be sent later", Source: "NIP-SL",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author, Constraint: OwnAuthor},
	},
	{
		First: nostr.KindSendLaterStatus, Name: "SendLaterStatus",
		Description: "outcome of a scheduled message", Source: "NIP-SL",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Owner, Constraint: OwnP},
	},
	{
		First: nostr.KindGitRepository, Name: "GitRepository", Description: "repository announcement", Source: "NIP-34",
		Rules: Rules{Scope: Repository, CommandTag: RepositoryChannelTag},
	},
	{First: nostr.KindGitState, Name: "GitState", Description: "repository state", Source: "NIP-34"},
	{
		First: nostr.KindWorkflow, Name: "Workflow", Description: "workflow definition",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindProject, Name: "Project", Description: "multi-repository project", Source: "NIP-MP",
		Rules: Rules{Scope: Repository, Shape: Shape{D: NonEmptyDTag}},
	},
	{
		First: nostr.KindHiddenConversations, Name: "HiddenConversations",
		Description: "conversations that a user has hidden",
		Rules:       Rules{Scope: Global, Sender: Relay, Readers: Owner, Constraint: OwnP},
	},
	{
		First: nostr.KindPinnedMessages, Name: "PinnedMessages",
		Description: "pinned messages of a channel", Source: "NIP-PM",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindRelayRole, Name: "RelayRole", Description: "member role definition", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindChannelMetadata, Name: "ChannelMetadata", Description: "channel metadata", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindChannelAdmins, Name: "ChannelAdmins", Description: "channel admins", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindChannelMembers, Name: "ChannelMembers", Description: "channel members", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindChannelRoles, Name: "ChannelRoles", Description: "channel roles", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindChannelCall, Name: "ChannelCall", Description: "live call participants", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindChannelPins, Name: "ChannelPins", Source: "NIP-29",
		Description: "pinned events; with an h tag, an unstored thread summary",
		Rules:       Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindWindowBounds, Name: "WindowBounds", Description: "channel page bounds",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindThreadBounds, Name: "ThreadBounds", Description: "thread page bounds",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Relay},
	},
}
