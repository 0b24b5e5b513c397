package kind

import "github.com/apiary-relay/apiary/pkg/nostr"

// table holds the kinds that have rules of their own or a name of their own, ascending. Name is
// that of the constant in package nostr without "Kind"; rows of numbers that are only set aside
// have none. What a row leaves out follows from the rest, see build.
var table = []Info{
	{
		First: nostr.KindMetadata, Name: "Metadata", Description: "user metadata", Source: "NIP-01",
		Rules: Rules{Scope: Global, Searchable: true},
	},
	{First: nostr.KindText, Name: "Text", Description: "text note", Source: "NIP-01", Rules: Rules{Feeds: Mentions}},
	{First: nostr.KindContacts, Name: "Contacts", Description: "follow list", Source: "NIP-02", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindDirectMessage, Name: "DirectMessage", Description: "encrypted direct message", Source: "NIP-04",
		Rules: Rules{Readers: Parties},
	},
	{
		First: nostr.KindDeletion, Name: "Deletion", Description: "deletion request", Source: "NIP-09",
		Rules: Rules{Scope: Target},
	},
	{First: nostr.KindRepost, Name: "Repost", Description: "repost of a text note", Source: "NIP-18"},
	{
		First: nostr.KindReaction, Name: "Reaction", Description: "reaction", Source: "NIP-25",
		Rules: Rules{Scope: Target, Triggers: true},
	},
	{
		First: nostr.KindChat, Name: "Chat", Description: "chat message, in a channel", Source: "NIP-C7",
		Rules: Rules{Scope: Channel, Searchable: true, Triggers: true, Feeds: Mentions | Activity},
	},
	{First: nostr.KindGenericRepost, Name: "GenericRepost", Description: "repost of another kind", Source: "NIP-18"},
	{
		First: nostr.KindPublicChatMetadata, Name: "PublicChatMetadata", Description: "metadata of a public chat",
		Source: "NIP-28",
	},
	{First: nostr.KindVanish, Name: "Vanish", Description: "request to vanish", Source: "NIP-62", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindGiftWrap, Name: "GiftWrap", Description: "gift wrap, signed by a throw-away key", Source: "NIP-59",
		Rules: Rules{Scope: Global, Sender: WebSocketOnly, Readers: Parties, Constraint: OwnP},
	},
	{First: nostr.KindFileMetadata, Name: "FileMetadata", Description: "file metadata", Source: "NIP-94"},
	{First: nostr.KindGitPatch, Name: "GitPatch", Description: "patch", Source: "NIP-34"},
	{
		First: nostr.KindGitPullRequest, Name: "GitPullRequest", Description: "pull request", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitPullRequestUpdate, Name: "GitPullRequestUpdate", Description: "update of a pull request",
		Source: "NIP-34", Rules: Rules{Feeds: Mentions},
	},
	{First: nostr.KindGitIssue, Name: "GitIssue", Description: "issue", Source: "NIP-34", Rules: Rules{Feeds: Mentions}},
	{
		First: nostr.KindGitStatusOpen, Name: "GitStatusOpen", Description: "status: open", Source: "NIP-34",
		Rules: Rules{Feeds: Mentions},
	},
	{
		First: nostr.KindGitStatusMerged, Name: "GitStatusMerged", Description: "status: merged or resolved", Source: "NIP-34",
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
		First: nostr.KindRelayMemberRemoved, Name: "RelayMemberRemoved", Description: "member removed", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindIdentityArchived, Name: "IdentityArchived", Description: "identity archived", Source: "NIP-IA",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindIdentityUnarchived, Name: "IdentityUnarchived", Description: "identity unarchived", Source: "NIP-IA",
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
		First: 9003, Last: 9004, Description: "reserved for the moderation of channels", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindDeleteEvent, Name: "DeleteEvent", Description: "delete an event of a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: 9006, Description: "reserved for the moderation of channels", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindCreateGroup, Name: "CreateGroup", Description: "create a channel", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindDeleteGroup, Name: "DeleteGroup", Description: "delete a channel", Source: "NIP-29",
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
		First: 9011, Last: 9020, Description: "reserved for the moderation of channels", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindJoinRequest, Name: "JoinRequest", Description: "ask to join", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindLeaveRequest, Name: "LeaveRequest", Description: "leave", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindRelayAddMember, Name: "RelayAddMember", Description: "add a member to the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayRemoveMember, Name: "RelayRemoveMember", Description: "remove a member from the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayChangeRole, Name: "RelayChangeRole", Description: "change a member's role in the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelaySetProfile, Name: "RelaySetProfile", Description: "set the community's icon and display settings",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: 9034, Description: "reserved for the administration of the community",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindIdentityArchiveRequest, Name: "IdentityArchiveRequest",
		Description: "ask for an identity to be archived", Source: "NIP-IA", Rules: Rules{Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindIdentityUnarchiveRequest, Name: "IdentityUnarchiveRequest",
		Description: "ask for an identity to be unarchived", Source: "NIP-IA", Rules: Rules{Scope: Global, Sender: Command},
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
		First: nostr.KindTimeout, Name: "Timeout", Description: "silence a key for a time",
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
	{First: nostr.KindMuteList, Name: "MuteList", Description: "mute list", Source: "NIP-51", Rules: Rules{Scope: Global}},
	{First: nostr.KindPinList, Name: "PinList", Description: "pinned notes", Source: "NIP-51", Rules: Rules{Scope: Global}},
	{First: nostr.KindRelayList, Name: "RelayList", Description: "relay list", Source: "NIP-65", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindBookmarkList, Name: "BookmarkList", Description: "bookmarks", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindEmojiList, Name: "EmojiList", Description: "preferred emojis", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindAgentProfile, Name: "AgentProfile", Description: "an agent's profile: who may add it to channels",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindRelayMembers, Name: "RelayMembers", Description: "list of members", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindArchivedIdentities, Name: "ArchivedIdentities", Description: "list of archived identities",
		Source: "NIP-IA", Rules: Rules{Scope: Global, Sender: Relay},
	},
	{First: nostr.KindPresence, Name: "Presence", Description: "presence of a user", Rules: Rules{Sender: WebSocketOnly}},
	{First: nostr.KindTyping, Name: "Typing", Description: "somebody is typing", Rules: Rules{Sender: WebSocketOnly}},
	{
		First: nostr.KindLiveGiftWrap, Name: "LiveGiftWrap", Description: "gift wrap that is not stored", Source: "NIP-59",
		Rules: Rules{Scope: Global, Sender: WebSocketOnly, Readers: Parties},
	},
	{
		First: nostr.KindAuth, Name: "Auth", Description: "client authentication", Source: "NIP-42",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: AuthToken},
	},
	{
		First: nostr.KindPairing, Name: "Pairing", Description: "pairing of devices", Source: "NIP-AB",
		Rules: Rules{Scope: Global, Sender: WebSocketOnly},
	},
	{
		First: nostr.KindAgentFrame, Name: "AgentFrame", Description: "encrypted telemetry or control of an agent",
		Source: "NIP-AO", Rules: Rules{
			Scope: Global, Sender: WebSocketOnly, Readers: Parties, Constraint: OwnP, Shape: Shape{OneP: true, Encrypted: true},
		},
	},
	{
		First: nostr.KindBlossomAuth, Name: "BlossomAuth", Description: "Blossom authorization", Source: "BUD-01",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: AuthToken},
	},
	{
		First: nostr.KindIdentityBinding, Name: "IdentityBinding", Description: "proof that a key belongs to an identity",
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
		First: nostr.KindRelayJoinRequest, Name: "RelayJoinRequest", Description: "join the relay with an invite code",
		Source: "NIP-43", Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{
		First: nostr.KindRelayInvite, Name: "RelayInvite", Description: "invite code, made by the relay on request",
		Source: "NIP-43", Rules: Rules{Class: Unstored, Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindRelayLeaveRequest, Name: "RelayLeaveRequest", Description: "leave the relay", Source: "NIP-43",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{First: nostr.KindFollowSet, Name: "FollowSet", Description: "follow set", Source: "NIP-51", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindBookmarkSet, Name: "BookmarkSet", Description: "bookmark set", Source: "NIP-51",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindArticle, Name: "Article", Description: "long-form article", Source: "NIP-23",
		Rules: Rules{Searchable: true},
	},
	{First: nostr.KindEmojiSet, Name: "EmojiSet", Description: "emoji set", Source: "NIP-51", Rules: Rules{Scope: Global}},
	{
		First: nostr.KindReadState, Name: "ReadState", Description: "application data, as of NIP-RS read positions",
		Source: "NIP-78", Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindAgentMemory, Name: "AgentMemory", Description: "an agent's memory (engram)", Source: "NIP-AE",
		Rules: Rules{Scope: Global, Readers: Parties, Constraint: OwnAuthorOrP, Shape: Shape{D: HashDTag, OneP: true, Encrypted: true}},
	},
	{
		First: nostr.KindPersona, Name: "Persona", Description: "persona of an agent",
		Rules: Rules{Scope: Global, Readers: Shared, Shape: Shape{D: SlugDTag}},
	},
	{First: nostr.KindTeam, Name: "Team", Description: "team of agents", Rules: Rules{Scope: Global, Shape: Shape{D: NonEmptyDTag}}},
	{
		First: nostr.KindManagedAgent, Name: "ManagedAgent", Description: "public side of a managed agent",
		Rules: Rules{Scope: Global, Shape: Shape{D: NonEmptyDTag}},
	},
	{
		First: nostr.KindTeamCatalog, Name: "TeamCatalog", Description: "team of agents with its members, to be shared",
		Rules: Rules{Scope: Global, Readers: Shared, Shape: Shape{D: NonEmptyDTag}},
	},
	{
		First: nostr.KindPrivateManagedAgent, Name: "PrivateManagedAgent", Description: "private side of a managed agent",
		Rules: Rules{Scope: Global, Readers: Author, Constraint: OwnAuthor, Shape: Shape{D: NonEmptyDTag, Encrypted: true}},
	},
	{
		First: nostr.KindReminder, Name: "Reminder", Description: "reminder of its author's", Source: "NIP-ER",
		Rules: Rules{Shape: Shape{D: NonEmptyDTag}, Scope: Global, Readers: Author, Constraint: OwnAuthor},
	},
	{
		First: nostr.KindUserStatus, Name: "UserStatus", Description: "user status", Source: "NIP-38",
		Rules: Rules{Scope: Global},
	},
	{
		First: nostr.KindPushLease, Name: "PushLease", Description: "lease of push notifications", Source: "NIP-PL",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author, Constraint: OwnAuthor},
	},
	{First: nostr.KindGitRepository, Name: "GitRepository", Description: "announcement of a repository", Source: "NIP-34"},
	{First: nostr.KindGitState, Name: "GitState", Description: "state of a repository", Source: "NIP-34"},
	{
		First: nostr.KindWorkflow, Name: "Workflow", Description: "definition of a workflow",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{First: nostr.KindProject, Name: "Project", Description: "project of several repositories", Source: "NIP-MP"},
	{
		First: nostr.KindHiddenConversations, Name: "HiddenConversations", Description: "conversations that a user has hidden",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Owner, Constraint: OwnP},
	},
	{
		First: nostr.KindRelayRole, Name: "RelayRole", Description: "what a role of members is", Source: "NIP-43",
		Rules: Rules{Scope: Global, Sender: Relay},
	},
	{
		First: nostr.KindGroupMetadata, Name: "GroupMetadata", Description: "channel metadata", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindGroupAdmins, Name: "GroupAdmins", Description: "channel admins", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindGroupMembers, Name: "GroupMembers", Description: "channel members", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindGroupRoles, Name: "GroupRoles", Description: "channel roles", Source: "NIP-29",
		Rules: Rules{Scope: State, Sender: Relay},
	},
	{
		First: nostr.KindGroupCall, Name: "GroupCall", Description: "who is in a channel's live call", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindThreadSummary, Name: "ThreadSummary", Description: "summary of a thread",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindWindowBounds, Name: "WindowBounds", Description: "bounds of a page of a channel",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindThreadBounds, Name: "ThreadBounds", Description: "bounds of a page of a thread",
		Rules: Rules{Class: Unstored, Scope: Channel, Sender: Relay},
	},
	{
		First: 39008, Last: 39009, Description: "reserved for the state of channels", Source: "NIP-29",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindStreamMessageV2, Name: "StreamMessageV2", Description: "channel message with rich content",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions | Activity},
	},
	{
		First: nostr.KindMessageEdit, Name: "MessageEdit", Description: "edit of a channel message", Rules: Rules{Scope: Channel},
	},
	{First: nostr.KindMessagePin, Name: "MessagePin", Description: "pinned channel message", Rules: Rules{Scope: Channel}},
	{
		First: nostr.KindMessageBookmark, Name: "MessageBookmark", Description: "bookmarked channel message",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindScheduledMessage, Name: "ScheduledMessage", Description: "channel message to be sent later",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindMessageReminder, Name: "MessageReminder", Description: "reminder of a channel message",
		Rules: Rules{Scope: Channel, Feeds: NeedsAction},
	},
	{
		First: nostr.KindMessageDiff, Name: "MessageDiff", Description: "channel message that is a diff",
		Rules: Rules{Scope: Channel, Triggers: true},
	},
	{
		First: nostr.KindSystemMessage, Name: "SystemMessage", Description: "notice in a channel",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{First: nostr.KindCanvas, Name: "Canvas", Description: "document that a channel shares", Rules: Rules{Scope: Channel}},
	{
		First: nostr.KindChannelSummary, Name: "ChannelSummary", Description: "summary of a channel",
		Rules: Rules{Class: Unstored, Sender: Relay},
	},
	{
		First: nostr.KindPresenceSnapshot, Name: "PresenceSnapshot", Description: "who is present",
		Rules: Rules{Class: Unstored, Sender: Relay},
	},
	{
		First: nostr.KindConversationCreated, Name: "ConversationCreated", Description: "reserved: conversation created",
		Rules: Rules{Sender: Reserved},
	},
	{
		First: nostr.KindOpenConversation, Name: "OpenConversation", Description: "open a conversation (direct messages)",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindAddToConversation, Name: "AddToConversation",
		Description: "open a conversation with more members than the one that h names",
		Rules:       Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindHideConversation, Name: "HideConversation", Description: "hide the conversation that h names",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindFeedback, Name: "Feedback", Description: "feedback to who runs the relay",
		Rules: Rules{Class: Unstored, Scope: Global, Sender: Command},
	},
	{First: nostr.KindJobRequest, Name: "JobRequest", Description: "job for an agent: request", Rules: Rules{Feeds: Activity}},
	{First: nostr.KindJobAccepted, Name: "JobAccepted", Description: "job for an agent: accepted"},
	{
		First: nostr.KindJobProgress, Name: "JobProgress", Description: "job for an agent: progress",
		Rules: Rules{Feeds: Activity},
	},
	{First: nostr.KindJobResult, Name: "JobResult", Description: "job for an agent: result", Rules: Rules{Feeds: Activity}},
	{First: nostr.KindJobCancel, Name: "JobCancel", Description: "job for an agent: cancelled"},
	{First: nostr.KindJobError, Name: "JobError", Description: "job for an agent: failed"},
	{
		First: nostr.KindMemberAdded, Name: "MemberAdded", Description: "notice to who was added to a channel",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Parties, Constraint: OwnP},
	},
	{
		First: nostr.KindMemberRemoved, Name: "MemberRemoved", Description: "notice to who was removed from a channel",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Parties, Constraint: OwnP},
	},
	{
		First: nostr.KindTurnMetric, Name: "TurnMetric", Description: "what an agent's turn used, for its owner",
		Source: "NIP-AM", Rules: Rules{Scope: Global, Readers: Owner, Constraint: OwnP, Shape: Shape{OneP: true, Encrypted: true}},
	},
	{
		First: nostr.KindForumPost, Name: "ForumPost", Description: "forum post of a channel",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions | Activity},
	},
	{
		First: nostr.KindForumVote, Name: "ForumVote", Description: "vote on a forum post or comment",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindForumComment, Name: "ForumComment", Description: "forum comment of a channel",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions},
	},
	{
		First: nostr.KindWorkflowTriggered, Name: "WorkflowTriggered", Description: "a workflow was triggered",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepStarted, Name: "WorkflowStepStarted", Description: "a step began",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepCompleted, Name: "WorkflowStepCompleted", Description: "a step ended",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepFailed, Name: "WorkflowStepFailed", Description: "a step failed",
		Rules: Rules{Sender: Relay},
	},
	{First: nostr.KindWorkflowCompleted, Name: "WorkflowCompleted", Description: "a run ended", Rules: Rules{Sender: Relay}},
	{First: nostr.KindWorkflowFailed, Name: "WorkflowFailed", Description: "a run failed", Rules: Rules{Sender: Relay}},
	{
		First: nostr.KindWorkflowCanceled, Name: "WorkflowCanceled", Description: "a run was cancelled",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindApprovalRequested, Name: "ApprovalRequested", Description: "a run waits for an approval",
		Rules: Rules{Sender: Relay, Feeds: NeedsAction},
	},
	{
		First: nostr.KindApprovalGranted, Name: "ApprovalGranted", Description: "an approval was granted",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindApprovalDenied, Name: "ApprovalDenied", Description: "an approval was denied",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindTriggerWorkflow, Name: "TriggerWorkflow", Description: "trigger a workflow",
		Rules: Rules{Sender: Command},
	},
	{First: nostr.KindGrantApproval, Name: "GrantApproval", Description: "grant an approval", Rules: Rules{Sender: Command}},
	{First: nostr.KindDenyApproval, Name: "DenyApproval", Description: "deny an approval", Rules: Rules{Sender: Command}},
	{
		First: nostr.KindAuditEntry, Name: "AuditEntry", Description: "reserved: entry of the audit log",
		Rules: Rules{Sender: Reserved},
	},
	{First: nostr.KindHuddleStarted, Name: "HuddleStarted", Description: "huddle started", Rules: Rules{Scope: Channel}},
	{
		First: nostr.KindHuddleJoined, Name: "HuddleJoined", Description: "somebody joined a huddle",
		Rules: Rules{Scope: Channel},
	},
	{First: nostr.KindHuddleLeft, Name: "HuddleLeft", Description: "somebody left a huddle", Rules: Rules{Scope: Channel}},
	{First: nostr.KindHuddleEnded, Name: "HuddleEnded", Description: "huddle ended", Rules: Rules{Scope: Channel}},
	{
		First: nostr.KindHuddleGuidelines, Name: "HuddleGuidelines", Description: "guidelines of a huddle",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindMediaUpload, Name: "MediaUpload", Description: "reserved: upload in the audit log",
		Rules: Rules{Class: Unstored, Sender: Reserved},
	},
}
