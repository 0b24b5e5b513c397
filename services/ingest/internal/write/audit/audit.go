// Package audit forwards to pkg/model/audit, which new code imports instead.
package audit

import "github.com/apiary-relay/apiary/pkg/model/audit"

//nolint:revive // see pkg/model/audit
type (
	Action = audit.Action
	Object = audit.Object
)

//nolint:revive // see pkg/model/audit
var (
	EventPinned           = audit.EventPinned
	EventUnpinned         = audit.EventUnpinned
	AgentAttested         = audit.AgentAttested
	AgentConfigured       = audit.AgentConfigured
	AgentRevoked          = audit.AgentRevoked
	BlobBlocked           = audit.BlobBlocked
	BotCreated            = audit.BotCreated
	BotDeleted            = audit.BotDeleted
	ApprovalRequested     = audit.ApprovalRequested
	ApprovalGranted       = audit.ApprovalGranted
	ApprovalDenied        = audit.ApprovalDenied
	ChannelCreated        = audit.ChannelCreated
	ChannelUpdated        = audit.ChannelUpdated
	ChannelDeleted        = audit.ChannelDeleted
	ChannelPinsUpdated    = audit.ChannelPinsUpdated
	ChannelMemberSet      = audit.ChannelMemberSet
	ChannelMemberRemoved  = audit.ChannelMemberRemoved
	ChannelJoined         = audit.ChannelJoined
	ChannelLeft           = audit.ChannelLeft
	CommunityCreated      = audit.CommunityCreated
	CommunityUpdated      = audit.CommunityUpdated
	CommunityArchived     = audit.CommunityArchived
	CommunityUnarchived   = audit.CommunityUnarchived
	CommunityTransferred  = audit.CommunityTransferred
	CommunityDeleted      = audit.CommunityDeleted
	ConversationOpened    = audit.ConversationOpened
	ConversationHidden    = audit.ConversationHidden
	EventDeleted          = audit.EventDeleted
	EventBanned           = audit.EventBanned
	EventAllowed          = audit.EventAllowed
	GroupCreated          = audit.GroupCreated
	GroupRenamed          = audit.GroupRenamed
	GroupDeleted          = audit.GroupDeleted
	GroupLinked           = audit.GroupLinked
	GroupUnlinked         = audit.GroupUnlinked
	GroupMemberAdded      = audit.GroupMemberAdded
	GroupMemberRemoved    = audit.GroupMemberRemoved
	ClockConfirmed        = audit.ClockConfirmed
	HistoryExpired        = audit.HistoryExpired
	HistoryExported       = audit.HistoryExported
	HistoryImported       = audit.HistoryImported
	HoldExported          = audit.HoldExported
	HostAdded             = audit.HostAdded
	HostRemoved           = audit.HostRemoved
	HostReleased          = audit.HostReleased
	HuddleStarted         = audit.HuddleStarted
	HuddleEnded           = audit.HuddleEnded
	IdentityArchived      = audit.IdentityArchived
	IdentityUnarchived    = audit.IdentityUnarchived
	IdentityReplaced      = audit.IdentityReplaced
	IdentityImported      = audit.IdentityImported
	IdentityClaimed       = audit.IdentityClaimed
	IdentityTakenOver     = audit.IdentityTakenOver
	InviteCreated         = audit.InviteCreated
	InviteClaimed         = audit.InviteClaimed
	InviteRevoked         = audit.InviteRevoked
	KindAllowed           = audit.KindAllowed
	KindDisallowed        = audit.KindDisallowed
	KeyReleased           = audit.KeyReleased
	LeaseEnded            = audit.LeaseEnded
	MemberAdded           = audit.MemberAdded
	MemberRemoved         = audit.MemberRemoved
	MemberRoleChanged     = audit.MemberRoleChanged
	MemberLeft            = audit.MemberLeft
	NetworkBlocked        = audit.NetworkBlocked
	NetworkUnblocked      = audit.NetworkUnblocked
	PersonSignedIn        = audit.PersonSignedIn
	PersonDeactivated     = audit.PersonDeactivated
	PersonProvisioned     = audit.PersonProvisioned
	PersonDeprovisioned   = audit.PersonDeprovisioned
	PersonMoved           = audit.PersonMoved
	PersonReactivated     = audit.PersonReactivated
	PersonRelinked        = audit.PersonRelinked
	ProviderSaved         = audit.ProviderSaved
	ProviderRemoved       = audit.ProviderRemoved
	ReportResolved        = audit.ReportResolved
	RepositorySaved       = audit.RepositorySaved
	RepositoryPushStarted = audit.RepositoryPushStarted
	RepositoryPushed      = audit.RepositoryPushed
	RetentionUpdated      = audit.RetentionUpdated
	DelegationKept        = audit.DelegationKept
	TokenCreated          = audit.TokenCreated
	TokenRevoked          = audit.TokenRevoked
	TransferApproved      = audit.TransferApproved
	TransferWithdrawn     = audit.TransferWithdrawn
	TrashRestored         = audit.TrashRestored
	TrashErased           = audit.TrashErased
	TurnStarted           = audit.TurnStarted
	TurnStopped           = audit.TurnStopped
	TurnEnded             = audit.TurnEnded
	UserAllowed           = audit.UserAllowed
	UserBanned            = audit.UserBanned
	UserErased            = audit.UserErased
	UserExported          = audit.UserExported
	UserUnbanned          = audit.UserUnbanned
	UserOffboarded        = audit.UserOffboarded
	UserReinstated        = audit.UserReinstated
	UserTimedOut          = audit.UserTimedOut
	UserTimeoutLifted     = audit.UserTimeoutLifted
	UserVanished          = audit.UserVanished
	WebhookMoved          = audit.WebhookMoved
	WorkflowSaved         = audit.WorkflowSaved
	WorkflowTriggered     = audit.WorkflowTriggered
	Community             = audit.Community
	Clock                 = audit.Clock
	Channel               = audit.Channel
	User                  = audit.User
	Event                 = audit.Event
	Host                  = audit.Host
	Network               = audit.Network
	NewRecord             = audit.NewRecord
)
