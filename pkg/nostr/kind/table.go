package kind

import "github.com/apiary-relay/apiary/pkg/nostr"

// table holds the kinds that have rules of their own or a name of their own, ascending. Name is
// that of the constant in package nostr without "Kind"; rows of numbers that are only set aside
// have none. What a row leaves out follows from the rest, see build.
var table = []Info{
	{
		First: nostr.KindMetadata, Name: "Metadata", Meaning: "user metadata", Source: "NIP-01",
		Rules: Rules{Scope: Global, Searchable: true},
	},
	{First: nostr.KindText, Name: "Text", Meaning: "text note", Source: "NIP-01", Rules: Rules{Feeds: Mentions}},
	{First: nostr.KindContacts, Name: "Contacts", Meaning: "follow list", Source: "NIP-02", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindDirectMessage, Name: "DirectMessage", Meaning: "encrypted direct message", Source: "NIP-04",
		Rules: Rules{Readers: Parties},
	},
	{
		First: nostr.KindDeletion, Name: "Deletion", Meaning: "deletion request", Source: "NIP-09",
		Rules: Rules{Scope: Target},
	},
	{First: nostr.KindRepost, Name: "Repost", Meaning: "repost of a text note", Source: "NIP-18"},
	{
		First: nostr.KindReaction, Name: "Reaction", Meaning: "reaction", Source: "NIP-25",
		Rules: Rules{Scope: Target, Triggers: true},
	},
	{
		First: nostr.KindChat, Name: "Chat", Meaning: "chat message, in a channel", Source: "NIP-C7",
		Rules: Rules{Scope: Channel, Searchable: true, Triggers: true, Feeds: Mentions | Activity},
	},
	{First: nostr.KindGenericRepost, Name: "GenericRepost", Meaning: "repost of another kind", Source: "NIP-18"},
	{
		First: nostr.KindPublicChatMetadata, Name: "PublicChatMetadata", Meaning: "metadata of a public chat",
		Source: "NIP-28",
	},
	{First: nostr.KindVanish, Name: "Vanish", Meaning: "request to vanish", Source: "NIP-62", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindGiftWrap, Name: "GiftWrap", Meaning: "gift wrap, signed by a throw-away key", Source: "NIP-59",
		Rules: Rules{Scope: Global, Sender: Socket, Readers: Parties, Ask: OwnP},
	},
	{First: nostr.KindFileMetadata, Name: "FileMetadata", Meaning: "file metadata", Source: "NIP-94"},
	{First: nostr.KindGitPatch, Name: "GitPatch", Meaning: "patch", Source: "NIP-34"},
	{
		First: nostr.KindGitPullRequest, Name: "GitPullRequest", Meaning: "pull request", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitPullRequestUpdate, Name: "GitPullRequestUpdate", Meaning: "update of a pull request",
		Source: "NIP-34", Rules: Rules{Feeds: Mentions},
	},
	{First: nostr.KindGitIssue, Name: "GitIssue", Meaning: "issue", Source: "NIP-34", Rules: Rules{Feeds: Mentions}},
	{
		First: nostr.KindGitStatusOpen, Name: "GitStatusOpen", Meaning: "status: open", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitStatusMerged, Name: "GitStatusMerged", Meaning: "status: merged or resolved", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitStatusClosed, Name: "GitStatusClosed", Meaning: "status: closed", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitStatusDraft, Name: "GitStatusDraft", Meaning: "status: draft", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindReport, Name: "Report", Meaning: "report", Source: "NIP-56",
		Rules: Rules{Scope: Global, Readers: Moderators},
	},
	{
		First: nostr.KindRelayMemberAdded, Name: "RelayMemberAdded", Meaning: "member added", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindRelayMemberRemoved, Name: "RelayMemberRemoved", Meaning: "member removed", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindIdentityArchived, Name: "IdentityArchived", Meaning: "identity archived", Source: "NIP-IA",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindIdentityUnarchived, Name: "IdentityUnarchived", Meaning: "identity unarchived", Source: "NIP-IA",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindPutUser, Name: "PutUser", Meaning: "add a member or set its roles", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindRemoveUser, Name: "RemoveUser", Meaning: "remove a member", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindEditMetadata, Name: "EditMetadata", Meaning: "edit a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: 9003, Last: 9004, Meaning: "reserved for the moderation of channels", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindDeleteEvent, Name: "DeleteEvent", Meaning: "delete an event of a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: 9006, Meaning: "reserved for the moderation of channels", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindCreateGroup, Name: "CreateGroup", Meaning: "create a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindDeleteGroup, Name: "DeleteGroup", Meaning: "delete a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindCreateInvite, Name: "CreateInvite", Meaning: "create an invite code", Source: "NIP-29",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindUpdatePinList, Name: "UpdatePinList", Meaning: "pin events in a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: 9011, Last: 9020, Meaning: "reserved for the moderation of channels", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindJoinRequest, Name: "JoinRequest", Meaning: "ask to join", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindLeaveRequest, Name: "LeaveRequest", Meaning: "leave", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindRelayAddMember, Name: "RelayAddMember", Meaning: "add a member to the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayRemoveMember, Name: "RelayRemoveMember", Meaning: "remove a member from the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayChangeRole, Name: "RelayChangeRole", Meaning: "change a member's role in the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelaySetProfile, Name: "RelaySetProfile", Meaning: "set the community's icon and display settings",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: 9034, Meaning: "reserved for the administration of the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindIdentityArchiveRequest, Name: "IdentityArchiveRequest",
		Meaning: "ask for an identity to be archived", Source: "NIP-IA", Rules: Rules{Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindIdentityUnarchiveRequest, Name: "IdentityUnarchiveRequest",
		Meaning: "ask for an identity to be unarchived", Source: "NIP-IA", Rules: Rules{Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindBan, Name: "Ban", Meaning: "ban a key from the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindUnban, Name: "Unban", Meaning: "lift a ban",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindTimeout, Name: "Timeout", Meaning: "silence a key for a time",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindUntimeout, Name: "Untimeout", Meaning: "lift a timeout",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindResolveReport, Name: "ResolveReport", Meaning: "resolve or dismiss a report",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{First: nostr.KindMuteList, Name: "MuteList", Meaning: "mute list", Source: "NIP-51", Rules: Rules{Scope: Global}},
	{First: nostr.KindPinList, Name: "PinList", Meaning: "pinned notes", Source: "NIP-51", Rules: Rules{Scope: Global}},
	{First: nostr.KindRelayList, Name: "RelayList", Meaning: "relay list", Source: "NIP-65", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindBookmarkList, Name: "BookmarkList", Meaning: "bookmarks", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindEmojiList, Name: "EmojiList", Meaning: "preferred emojis", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindAgentProfile, Name: "AgentProfile", Meaning: "an agent's profile: who may add it to channels",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindRelayMembers, Name: "RelayMembers", Meaning: "list of members", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindArchivedIdentities, Name: "ArchivedIdentities", Meaning: "list of archived identities",
		Source: "NIP-IA", Rules: Rules{Scope: Global, Sender: Relay},
	},
	{First: nostr.KindPresence, Name: "Presence", Meaning: "presence of a user", Rules: Rules{Sender: Socket}},
	{First: nostr.KindTyping, Name: "Typing", Meaning: "somebody is typing", Rules: Rules{Sender: Socket}},
	{
		First: nostr.KindLiveGiftWrap, Name: "LiveGiftWrap", Meaning: "gift wrap that is not stored", Source: "NIP-59",
		Rules: Rules{Scope: Global, Sender: Socket, Readers: Parties},
	},
	{
		First: nostr.KindAuth, Name: "Auth", Meaning: "client authentication", Source: "NIP-42",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Proof},
	},
	{
		First: nostr.KindPairing, Name: "Pairing", Meaning: "pairing of devices", Source: "NIP-AB",
		Rules: Rules{Scope: Global, Sender: Socket},
	},
	{
		First: nostr.KindAgentFrame, Name: "AgentFrame", Meaning: "encrypted telemetry or control of an agent",
		Source: "NIP-AO", Rules: Rules{
			Scope: Global, Sender: Socket, Readers: Parties, Ask: OwnP, Form: Form{OneP: true, Sealed: true},
		},
	},
	{
		First: nostr.KindBlossomAuth, Name: "BlossomAuth", Meaning: "Blossom authorization", Source: "BUD-01",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Proof},
	},
	{
		First: nostr.KindIdentityBinding, Name: "IdentityBinding", Meaning: "proof that a key belongs to an identity",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Proof},
	},
	{
		First: nostr.KindHuddleReaction, Name: "HuddleReaction", Meaning: "emoji in a huddle",
		Rules: Rules{Scope: Channel, Sender: Socket},
	},
	{
		First: nostr.KindHTTPAuth, Name: "HTTPAuth", Meaning: "HTTP authentication", Source: "NIP-98",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Proof},
	},
	{
		First: nostr.KindRelayJoinRequest, Name: "RelayJoinRequest", Meaning: "join the relay with an invite code",
		Source: "NIP-43", Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayInvite, Name: "RelayInvite", Meaning: "invite code, made by the relay on request",
		Source: "NIP-43", Rules: Rules{Class: Unstored, Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindRelayLeaveRequest, Name: "RelayLeaveRequest", Meaning: "leave the relay", Source: "NIP-43",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{First: nostr.KindFollowSet, Name: "FollowSet", Meaning: "follow set", Source: "NIP-51", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindBookmarkSet, Name: "BookmarkSet", Meaning: "bookmark set", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindArticle, Name: "Article", Meaning: "long-form article", Source: "NIP-23",
		Rules: Rules{Searchable: true},
	},
	{First: nostr.KindEmojiSet, Name: "EmojiSet", Meaning: "emoji set", Source: "NIP-51", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindReadState, Name: "ReadState", Meaning: "application data, as of NIP-RS read positions",
		Source: "NIP-78", Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindAgentMemory, Name: "AgentMemory", Meaning: "an agent's memory (engram)", Source: "NIP-AE",
		Rules: Rules{Scope: Global, Readers: Parties, Ask: OwnAuthorOrP, Form: Form{D: Hash, OneP: true, Sealed: true}},
	},
	{
		First: nostr.KindPersona, Name: "Persona", Meaning: "persona of an agent",
		Rules: Rules{Scope: Global, Readers: Shared, Form: Form{D: Slug}},
	},
	{First: nostr.KindTeam, Name: "Team", Meaning: "team of agents", Rules: Rules{Scope: Global, Form: Form{D: OneName}}},
	{
		First: nostr.KindManagedAgent, Name: "ManagedAgent", Meaning: "public side of a managed agent",
		Rules: Rules{Scope: Global, Form: Form{D: OneName}},
	},
	{
		First: nostr.KindTeamCatalog, Name: "TeamCatalog", Meaning: "team of agents with its members, to be shared",
		Rules: Rules{Scope: Global, Readers: Shared, Form: Form{D: OneName}},
	},
	{
		First: nostr.KindPrivateManagedAgent, Name: "PrivateManagedAgent", Meaning: "private side of a managed agent",
		Rules: Rules{Scope: Global, Readers: Author, Ask: OwnAuthor, Form: Form{D: OneName, Sealed: true}},
	},
	{
		First: nostr.KindReminder, Name: "Reminder", Meaning: "reminder of its author's", Source: "NIP-ER",
		Rules: Rules{Form: Form{D: OneName}, Scope: Global, Readers: Author, Ask: OwnAuthor},
	},
	{
		First: nostr.KindUserStatus, Name: "UserStatus", Meaning: "user status", Source: "NIP-38",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindPushLease, Name: "PushLease", Meaning: "lease of push notifications", Source: "NIP-PL",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author, Ask: OwnAuthor},
	},
	{First: nostr.KindGitRepository, Name: "GitRepository", Meaning: "announcement of a repository", Source: "NIP-34"},
	{First: nostr.KindGitState, Name: "GitState", Meaning: "state of a repository", Source: "NIP-34"},
	{
		First: nostr.KindWorkflow, Name: "Workflow", Meaning: "definition of a workflow",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{First: nostr.KindProject, Name: "Project", Meaning: "project of several repositories", Source: "NIP-MP"},
	{
		First: nostr.KindHiddenConversations, Name: "HiddenConversations", Meaning: "conversations that a user has hidden",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Owner, Ask: OwnP},
	},
	{
		First: nostr.KindRelayRole, Name: "RelayRole", Meaning: "what a role of members is", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindGroupMetadata, Name: "GroupMetadata", Meaning: "channel metadata", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindGroupAdmins, Name: "GroupAdmins", Meaning: "channel admins", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindGroupMembers, Name: "GroupMembers", Meaning: "channel members", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindGroupRoles, Name: "GroupRoles", Meaning: "channel roles", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindGroupCall, Name: "GroupCall", Meaning: "who is in a channel's live call", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindThreadSummary, Name: "ThreadSummary", Meaning: "summary of a thread",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindWindowBounds, Name: "WindowBounds", Meaning: "bounds of a page of a channel",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindThreadBounds, Name: "ThreadBounds", Meaning: "bounds of a page of a thread",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Relay},
	},
	{
		First: 39008, Last: 39009, Meaning: "reserved for the state of channels", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindStreamMessageV2, Name: "StreamMessageV2", Meaning: "channel message with rich content",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions | Activity},
	},
	{
		First: nostr.KindMessageEdit, Name: "MessageEdit", Meaning: "edit of a channel message", Rules: Rules{Scope: Channel},
	},
	{First: nostr.KindMessagePin, Name: "MessagePin", Meaning: "pinned channel message", Rules: Rules{Scope: Channel}},
	{
		First: nostr.KindMessageBookmark, Name: "MessageBookmark", Meaning: "bookmarked channel message",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindScheduledMessage, Name: "ScheduledMessage", Meaning: "channel message to be sent later",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindMessageReminder, Name: "MessageReminder", Meaning: "reminder of a channel message",
		Rules: Rules{Scope: Channel, Feeds: NeedsAction},
	},
	{
		First: nostr.KindMessageDiff, Name: "MessageDiff", Meaning: "channel message that is a diff",
		Rules: Rules{Scope: Channel, Triggers: true},
	},
	{
		First: nostr.KindSystemMessage, Name: "SystemMessage", Meaning: "notice in a channel",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{First: nostr.KindCanvas, Name: "Canvas", Meaning: "document that a channel shares", Rules: Rules{Scope: Channel}},
	{
		First: nostr.KindChannelSummary, Name: "ChannelSummary", Meaning: "summary of a channel",
		Rules: Rules{Class: Unstored, Sender: Relay},
	},
	{
		First: nostr.KindPresenceSnapshot, Name: "PresenceSnapshot", Meaning: "who is present",
		Rules: Rules{Class: Unstored, Sender: Relay},
	},
	{
		First: nostr.KindConversationCreated, Name: "ConversationCreated", Meaning: "reserved: conversation created",
		Rules: Rules{Sender: Reserved},
	},
	{
		First: nostr.KindOpenConversation, Name: "OpenConversation", Meaning: "open a conversation (direct messages)",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindAddToConversation, Name: "AddToConversation",
		Meaning: "open a conversation with more members than the one that h names",
		Rules:   Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindHideConversation, Name: "HideConversation", Meaning: "hide the conversation that h names",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindFeedback, Name: "Feedback", Meaning: "feedback to who runs the relay",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{First: nostr.KindJobRequest, Name: "JobRequest", Meaning: "job for an agent: request", Rules: Rules{Feeds: Activity}},
	{First: nostr.KindJobAccepted, Name: "JobAccepted", Meaning: "job for an agent: accepted"},
	{
		First: nostr.KindJobProgress, Name: "JobProgress", Meaning: "job for an agent: progress",
		Rules: Rules{Feeds: Activity},
	},
	{First: nostr.KindJobResult, Name: "JobResult", Meaning: "job for an agent: result", Rules: Rules{Feeds: Activity}},
	{First: nostr.KindJobCancel, Name: "JobCancel", Meaning: "job for an agent: cancelled"},
	{First: nostr.KindJobError, Name: "JobError", Meaning: "job for an agent: failed"},
	{
		First: nostr.KindMemberAdded, Name: "MemberAdded", Meaning: "notice to who was added to a channel",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Parties, Ask: OwnP},
	},
	{
		First: nostr.KindMemberRemoved, Name: "MemberRemoved", Meaning: "notice to who was removed from a channel",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Parties, Ask: OwnP},
	},
	{
		First: nostr.KindTurnMetric, Name: "TurnMetric", Meaning: "what an agent's turn used, for its owner",
		Source: "NIP-AM", Rules: Rules{Scope: Global, Readers: Owner, Ask: OwnP, Form: Form{OneP: true, Sealed: true}},
	},
	{
		First: nostr.KindForumPost, Name: "ForumPost", Meaning: "forum post of a channel",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions | Activity},
	},
	{
		First: nostr.KindForumVote, Name: "ForumVote", Meaning: "vote on a forum post or comment",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindForumComment, Name: "ForumComment", Meaning: "forum comment of a channel",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions},
	},
	{
		First: nostr.KindWorkflowTriggered, Name: "WorkflowTriggered", Meaning: "a workflow was triggered",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepStarted, Name: "WorkflowStepStarted", Meaning: "a step began",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepCompleted, Name: "WorkflowStepCompleted", Meaning: "a step ended",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepFailed, Name: "WorkflowStepFailed", Meaning: "a step failed",
		Rules: Rules{Sender: Relay},
	},
	{First: nostr.KindWorkflowCompleted, Name: "WorkflowCompleted", Meaning: "a run ended", Rules: Rules{Sender: Relay}},
	{First: nostr.KindWorkflowFailed, Name: "WorkflowFailed", Meaning: "a run failed", Rules: Rules{Sender: Relay}},
	{
		First: nostr.KindWorkflowCancelled, Name: "WorkflowCancelled", Meaning: "a run was cancelled",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindApprovalRequested, Name: "ApprovalRequested", Meaning: "a run waits for an approval",
		Rules: Rules{Sender: Relay, Feeds: NeedsAction},
	},
	{
		First: nostr.KindApprovalGranted, Name: "ApprovalGranted", Meaning: "an approval was granted",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindApprovalDenied, Name: "ApprovalDenied", Meaning: "an approval was denied",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindTriggerWorkflow, Name: "TriggerWorkflow", Meaning: "trigger a workflow",
		Rules: Rules{Sender: Command},
	},
	{First: nostr.KindGrantApproval, Name: "GrantApproval", Meaning: "grant an approval", Rules: Rules{Sender: Command}},
	{First: nostr.KindDenyApproval, Name: "DenyApproval", Meaning: "deny an approval", Rules: Rules{Sender: Command}},
	{
		First: nostr.KindAuditEntry, Name: "AuditEntry", Meaning: "reserved: entry of the audit log",
		Rules: Rules{Sender: Reserved},
	},
	{First: nostr.KindHuddleStarted, Name: "HuddleStarted", Meaning: "huddle started", Rules: Rules{Scope: Channel}},
	{
		First: nostr.KindHuddleJoined, Name: "HuddleJoined", Meaning: "somebody joined a huddle",
		Rules: Rules{Scope: Channel},
	},
	{First: nostr.KindHuddleLeft, Name: "HuddleLeft", Meaning: "somebody left a huddle", Rules: Rules{Scope: Channel}},
	{First: nostr.KindHuddleEnded, Name: "HuddleEnded", Meaning: "huddle ended", Rules: Rules{Scope: Channel}},
	{
		First: nostr.KindHuddleGuidelines, Name: "HuddleGuidelines", Meaning: "guidelines of a huddle",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindMediaUpload, Name: "MediaUpload", Meaning: "reserved: upload in the audit log",
		Rules: Rules{Class: Unstored, Sender: Reserved},
	},
}
