package kind

import "github.com/apiary-relay/apiary/pkg/nostr"

// workspaceKinds lists the kinds from 40000 up, which are workspace extensions.
var workspaceKinds = []Info{
	{
		First: nostr.KindStreamMessageV2, Name: "StreamMessageV2", Description: "channel message with rich content",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions | Activity},
	},
	{
		First: nostr.KindMessageEdit, Name: "MessageEdit", Description: "edit of a channel message",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindMessagePin, Name: "MessagePin", Description: "pinned channel message",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindMessageBookmark, Name: "MessageBookmark", Description: "bookmarked channel message",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindScheduledMessage, Name: "ScheduledMessage", Description: "channel message to be sent later",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindMessageReminder, Name: "MessageReminder", Description: "reminder about a channel message",
		Rules: Rules{Scope: Channel, Feeds: NeedsAction},
	},
	{
		First: nostr.KindMessageDiff, Name: "MessageDiff", Description: "channel message containing a diff",
		Rules: Rules{Scope: Channel, Searchable: true, Triggers: true},
	},
	{
		First: nostr.KindPinMessage, Name: "PinMessage", Description: "pin a message", Source: "NIP-PM",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindUnpinMessage, Name: "UnpinMessage", Description: "unpin a message", Source: "NIP-PM",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindSystemMessage, Name: "SystemMessage", Description: "notice in a channel",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindCanvas, Name: "Canvas", Description: "shared channel document",
		Rules: Rules{Scope: Channel, Searchable: true},
	},
	{
		First: nostr.KindChannelSummary, Name: "ChannelSummary", Description: "channel summary",
		Rules: Rules{Class: Unstored, Sender: Relay},
	},
	{
		First: nostr.KindPresenceSnapshot, Name: "PresenceSnapshot", Description: "presence snapshot",
		Rules: Rules{Class: Unstored, Sender: Relay},
	},
	{
		First: nostr.KindConversationCreated, Name: "ConversationCreated",
		Description: "conversation created",
		Rules:       Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindOpenConversation, Name: "OpenConversation",
		Description: "open a conversation (direct messages)",
		Rules:       Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindAddToConversation, Name: "AddToConversation",
		Description: "open a copy of the conversation in the h tag with more members",
		Rules:       Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindHideConversation, Name: "HideConversation", Description: "hide the conversation in the h tag",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindFeedback, Name: "Feedback", Description: "product feedback",
		Rules: Rules{Scope: Global, Readers: Moderators},
	},
	{First: nostr.KindJobRequest, Name: "JobRequest", Description: "agent job request", Rules: Rules{Feeds: Activity}},
	{First: nostr.KindJobAccepted, Name: "JobAccepted", Description: "agent job accepted"},
	{
		First: nostr.KindJobProgress, Name: "JobProgress", Description: "agent job progress",
		Rules: Rules{Feeds: Activity},
	},
	{First: nostr.KindJobResult, Name: "JobResult", Description: "agent job result", Rules: Rules{Feeds: Activity}},
	{First: nostr.KindJobCancel, Name: "JobCancel", Description: "agent job canceled"},
	{First: nostr.KindJobError, Name: "JobError", Description: "agent job failed"},
	{
		First: nostr.KindMemberAdded, Name: "MemberAdded", Description: "notice to a user added to a channel",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Parties, Constraint: OwnP},
	},
	{
		First: nostr.KindMemberRemoved, Name: "MemberRemoved", Description: "notice to a user removed from a channel",
		Rules: Rules{Scope: Global, Sender: Relay, Readers: Parties, Constraint: OwnP},
	},
	{
		First: nostr.KindTurnMetric, Name: "TurnMetric",
		Description: "usage metrics for an agent turn", Source: "NIP-AM",
		Rules: Rules{Scope: Global, Readers: Owner, Constraint: OwnP, Shape: Shape{OneP: true, Encrypted: true}},
	},
	{
		First: nostr.KindTurnRecord, Name: "TurnRecord", Description: "steps of a hosted agent's turn",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindForumPost, Name: "ForumPost", Description: "forum post",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions | Activity},
	},
	{
		First: nostr.KindForumVote, Name: "ForumVote", Description: "vote on a forum post or comment",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindForumComment, Name: "ForumComment", Description: "forum comment",
		Rules: Rules{Scope: Channel, Searchable: true, Feeds: Mentions},
	},
	{
		First: nostr.KindWorkflowTriggered, Name: "WorkflowTriggered", Description: "workflow triggered",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepStarted, Name: "WorkflowStepStarted", Description: "workflow step started",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepCompleted, Name: "WorkflowStepCompleted", Description: "workflow step completed",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowStepFailed, Name: "WorkflowStepFailed", Description: "workflow step failed",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowCompleted, Name: "WorkflowCompleted", Description: "workflow run completed",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowFailed, Name: "WorkflowFailed", Description: "workflow run failed",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindWorkflowCanceled, Name: "WorkflowCanceled", Description: "workflow run canceled",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindApprovalRequested, Name: "ApprovalRequested", Description: "approval requested",
		Rules: Rules{Sender: Relay, Feeds: NeedsAction},
	},
	{
		First: nostr.KindApprovalGranted, Name: "ApprovalGranted", Description: "approval granted",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindApprovalDenied, Name: "ApprovalDenied", Description: "approval denied",
		Rules: Rules{Sender: Relay},
	},
	{
		First: nostr.KindTriggerWorkflow, Name: "TriggerWorkflow", Description: "trigger a workflow",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindGrantApproval, Name: "GrantApproval", Description: "grant an approval",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindDenyApproval, Name: "DenyApproval", Description: "deny an approval",
		Rules: Rules{Scope: Global, Sender: Command, Readers: Author},
	},
	{
		First: nostr.KindAuditEntry, Name: "AuditEntry", Description: "reserved: audit log entry",
		Rules: Rules{Sender: Reserved},
	},
	{
		First: nostr.KindHuddleStarted, Name: "HuddleStarted", Description: "huddle started",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindHuddleJoined, Name: "HuddleJoined", Description: "user joined a huddle",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindHuddleLeft, Name: "HuddleLeft", Description: "user left a huddle",
		Rules: Rules{Scope: Channel, Sender: Relay},
	},
	{
		First: nostr.KindHuddleEnded, Name: "HuddleEnded", Description: "huddle ended",
		Rules: Rules{Scope: Channel, Sender: Command},
	},
	{
		First: nostr.KindHuddleGuidelines, Name: "HuddleGuidelines", Description: "huddle guidelines",
		Rules: Rules{Scope: Channel},
	},
	{
		First: nostr.KindMediaUpload, Name: "MediaUpload", Description: "reserved: upload in the audit log",
		Rules: Rules{Class: Unstored, Sender: Reserved},
	},
}
