package audit

import (
	"github.com/apiary-relay/apiary/pkg/model/journal"
)

// The usual reasons why the journal has nothing of an action.
var (
	grants  = none("it only gives access, and the journal grants nothing")
	reports = none("it changes nobody's access")
	content = none("it adds or removes content, and the operator repeats deletions of content")
)

// The actions of all services. One that narrows who can read or act must record an act in the journal, so that a
// restore can repeat it, and one that widens access again must reverse that act.
var (
	AgentAttested   = declare("agent.attested", Activity, grants)
	AgentConfigured = declare("agent.configured", Activity, byCaller(journal.Unprompt)) // a hosted agent
	AgentRevoked    = declare("agent.revoked", Activity, from(agentRevoked))

	ApprovalRequested = declare("approval.requested", Activity, reports) // by a hosted agent
	ApprovalGranted   = declare("approval.granted", Activity, grants)
	ApprovalDenied    = declare("approval.denied", Activity, none("a restored request waits for a decision again"))

	AuthSucceeded     = declare("auth.succeeded", Activity, reports)
	AuthFailed        = declare("auth.failed", Activity, reports)
	AuthDenied        = declare("auth.denied", Activity, reports)
	RateLimitExceeded = declare("rate_limit.exceeded", Activity, reports)

	BackupStarted  = declare("backup.started", Activity, from(start))
	BackupRestored = declare("backup.restored", Activity, from(start))

	// A file may be for a private message.
	BlobUploaded  = declare("blob.uploaded", Secret, content)
	BlobDeleted   = declare("blob.deleted", Secret, content)
	BlobBlocked   = declare("blob.blocked", Activity, content)
	BlobUnblocked = declare("blob.unblocked", Activity, content)

	BotCreated = declare("bot.created", Activity, grants)
	BotDeleted = declare("bot.deleted", Activity, records(journal.DeleteBot))

	ChannelCreated       = declare("channel.created", Administration, grants)
	ChannelUpdated       = declare("channel.updated", Administration, from(channelUpdated))
	ChannelDeleted       = declare("channel.deleted", Administration, records(journal.DeleteChannel))
	ChannelPinsUpdated   = declare("channel.pins_updated", Administration, content)
	ChannelMemberSet     = declare("channel_member.set", Administration, from(seated)) // added, or role changed
	ChannelMemberRemoved = declare("channel_member.removed", Administration, recordsIn(journal.Unseat))
	ChannelJoined        = declare("channel_member.joined", Administration, reversesIn(journal.Unseat))
	ChannelLeft          = declare("channel_member.left", Administration, recordsIn(journal.Unseat))

	ClockConfirmed = declare("clock.confirmed", Activity, reports)

	CommunityCreated        = declare("community.created", Activity, from(start))
	CommunityUpdated        = declare("community.updated", Activity, from(communityUpdated))
	CommunityArchived       = declare("community.archived", Activity, records(journal.Archive))
	CommunityUnarchived     = declare("community.unarchived", Activity, reverses(journal.Archive))
	CommunityTransferred    = declare("community.transferred", Activity, from(transferred))
	CommunityDeleted        = declare("community.deleted", Activity, none("the community was archived first"))
	CommunityMoved          = declare("community.moved", Activity, none("the journal continues in the other cell"))
	CommunityObjectsDeleted = declare("community.objects_deleted", Activity, content)

	ConversationOpened = declare("conversation.opened", Secret, grants)
	ConversationHidden = declare("conversation.hidden", Secret, reports)

	DelegationKept = declare("delegation.kept", Administration, grants)

	EventCreated = declare("event.created", Activity, content)
	// Removing an event is a deletion of content, unless the event defines a workflow or a repository.
	EventDeleted  = declare("event.deleted", Activity, byCaller(journal.DeleteWorkflow, journal.DeleteRepository))
	EventBanned   = declare("event.banned", Activity, byCaller(journal.DeleteWorkflow)) // also hides the event
	EventPinned   = declare("event.pinned", Activity, content)
	EventUnpinned = declare("event.unpinned", Activity, content)
	EventAllowed  = declare("event.allowed", Activity, byCaller(journal.DeleteWorkflow))

	GroupCreated       = declare("group.created", Administration, grants)
	GroupRenamed       = declare("group.renamed", Administration, reports)
	GroupDeleted       = declare("group.deleted", Administration, records(journal.DeleteGroup))
	GroupLinked        = declare("group.linked", Administration, reversesIn(journal.Unlink)) // to a channel
	GroupUnlinked      = declare("group.unlinked", Administration, recordsIn(journal.Unlink))
	GroupMemberAdded   = declare("group_member.added", Activity, from(grouped))
	GroupMemberRemoved = declare("group_member.removed", Activity, from(ungrouped))

	HistoryExpired  = declare("history.expired", Activity, none("the next sweep repeats it")) // one retention sweep
	HistoryExported = declare("history.exported", Activity, reports)
	HistoryImported = declare("history.imported", Activity, content) // one batch of events

	HoldExported = declare("hold.exported", Activity, reports) // one page

	HostAdded    = declare("host.added", Activity, reports)
	HostRemoved  = declare("host.removed", Activity, none("the same people have access under every hostname"))
	HostReleased = declare("host.released", Activity, reports)

	HuddleStarted = declare("huddle.started", Activity, grants)
	HuddleEnded   = declare("huddle.ended", Activity, none("a restored huddle ends when its leases expire"))

	IdentityArchived   = declare("identity.archived", Activity, none("it only hides a name from lists"))
	IdentityUnarchived = declare("identity.unarchived", Activity, reports)
	IdentityReplaced   = declare("identity.replaced", Activity, from(replaced))
	IdentityImported   = declare("identity.imported", Activity, grants) // one batch of authors
	IdentityClaimed    = declare("identity.claimed", Activity, grants)  // an imported author
	IdentityTakenOver  = declare("identity.taken_over", Activity, records(journal.Remove))

	InviteCreated = declare("invite.created", Administration, grants)
	InviteClaimed = declare("invite.claimed", Administration, from(inviteClaimed)) // the actor became a member
	InviteRevoked = declare("invite.revoked", Administration, from(inviteRevoked))

	KeyReleased = declare("key.released", Activity, reports) // exported from escrow

	KindAllowed    = declare("kind.allowed", Activity, none("it limits what is stored, and not who can read or act"))
	KindDisallowed = declare("kind.disallowed", Activity, none("it limits what is stored, and not who can read or act"))

	LeaseEnded = declare("lease.ended", Activity, none("a restored lease lasts only if the provider renews it"))

	LogGap      = declare("log.gap", Activity, reports)
	LogPruned   = declare("log.pruned", Activity, reports)
	LogResigned = declare("log.resigned", Activity, reports)

	MemberAdded       = declare("member.added", Activity, from(memberAdded))
	MemberRemoved     = declare("member.removed", Activity, records(journal.Remove))
	MemberRoleChanged = declare("member.role_changed", Activity, from(roleChanged))
	MemberLeft        = declare("member.left", Activity, records(journal.Remove))

	NetworkBlocked   = declare("network.blocked", Activity, records(journal.BlockNetwork))
	NetworkUnblocked = declare("network.unblocked", Activity, reverses(journal.BlockNetwork))

	PersonSignedIn      = declare("person.signed_in", Activity, grants)
	PersonDeactivated   = declare("person.deactivated", Activity, from(deactivated))
	PersonReactivated   = declare("person.reactivated", Activity, from(reactivated))
	PersonProvisioned   = declare("person.provisioned", Activity, grants) // through SCIM, or given another external ID
	PersonDeprovisioned = declare("person.deprovisioned", Activity, none("the person was deactivated first"))
	PersonMoved         = declare("person.moved", Activity, from(signInChanged)) // to another issuer
	PersonRelinked      = declare("person.relinked", Activity, byCaller(journal.Merge))

	ProviderSaved   = declare("provider.saved", Activity, from(signInChanged))
	ProviderRemoved = declare("provider.removed", Activity, from(signInChanged))

	ReportResolved = declare("report.resolved", Activity, none("each sanction has its own record"))

	RepositorySaved       = declare("repository.saved", Administration, from(repositorySaved))
	RepositoryPushStarted = declare("repository.push_started", Activity, content)
	RepositoryPushed      = declare("repository.pushed", Activity, content)

	RetentionUpdated = declare("retention.updated", Activity, content)

	StoreClaimed = declare("store.claimed", Activity, reports)

	TokenCreated = declare("token.created", Activity, grants)
	TokenRevoked = declare("token.revoked", Activity, from(tokenRevoked))

	TransferApproved  = declare("transfer.approved", Activity, grants) // and waits for another approval
	TransferWithdrawn = declare("transfer.withdrawn", Activity, none("a restored transfer needs another approval"))

	TrashRestored = declare("trash.restored", Administration, from(trashRestored))
	TrashErased   = declare("trash.erased", Administration, content)

	TurnStarted = declare("turn.started", Activity, grants)
	TurnStopped = declare("turn.stopped", Activity, none("a turn has only its agent's and its asker's access"))
	TurnEnded   = declare("turn.ended", Activity, none("a turn has only its agent's and its asker's access"))

	UserAllowed       = declare("user.allowed", Activity, from(allowed)) // unbanned and added as a member
	UserBanned        = declare("user.banned", Activity, from(banned))
	UserUnbanned      = declare("user.unbanned", Activity, from(unbanned))
	UserErased        = declare("user.erased", Activity, records(journal.Erase))         // one of the person's keys
	UserExported      = declare("user.exported", Activity, reports)                      // one page
	UserOffboarded    = declare("user.offboarded", Activity, byCaller(journal.Offboard)) // also bans the user
	UserReinstated    = declare("user.reinstated", Activity, from(reinstated))           // by the operator
	UserTimedOut      = declare("user.timed_out", Activity, from(timedOut))
	UserTimeoutLifted = declare("user.timeout_lifted", Activity, reverses(journal.TimeOut))
	UserVanished      = declare("user.vanished", Activity, byCaller(journal.Vanish))

	WebhookCreated = declare("webhook.created", Administration, grants)
	WebhookMoved   = declare("webhook.moved", Administration, reports) // to a bot
	WebhookPosted  = declare("webhook.posted", Activity, content)
	WebhookRevoked = declare("webhook.revoked", Administration, records(journal.RevokeWebhook))
	WebhookRotated = declare("webhook.rotated", Administration, records(journal.RotateWebhook))

	WorkflowSaved = declare("workflow.saved", Administration,
		byCaller(journal.EditWorkflow, journal.PauseWorkflow, journal.RotateWorkflow))

	WorkflowDisabled      = declare("workflow.disabled", Administration, recordsIn(journal.DisableWorkflow))
	WorkflowEnabled       = declare("workflow.enabled", Administration, reversesIn(journal.DisableWorkflow))
	WorkflowSecretSet     = declare("workflow.secret_set", Administration, recordsIn(journal.ChangeSecret))
	WorkflowSecretDeleted = declare("workflow.secret_deleted", Administration, recordsIn(journal.ChangeSecret))
	WorkflowTriggered     = declare("workflow.triggered", Activity, reports)

	RunCanceled      = declare("workflow_run.canceled", Activity, none("a run has only its workflow's access"))
	RunCompleted     = declare("workflow_run.completed", Activity, reports)
	RunFailed        = declare("workflow_run.failed", Activity, reports)
	RunWebhookCalled = declare("workflow_run.webhook_called", Activity, reports)
)
