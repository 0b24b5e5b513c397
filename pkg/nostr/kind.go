package nostr

// Kind is an event kind, 0 to 65535.
type Kind uint16

// Well-known kinds. Package kind defines the rules for each.
const (
	KindMetadata                 Kind = 0     // NIP-01 user metadata
	KindText                     Kind = 1     // NIP-01 text note
	KindContacts                 Kind = 3     // NIP-02 follow list
	KindDirectMessage            Kind = 4     // NIP-04 encrypted direct message
	KindDeletion                 Kind = 5     // NIP-09 deletion request
	KindRepost                   Kind = 6     // NIP-18 repost of a text note
	KindReaction                 Kind = 7     // NIP-25 reaction
	KindChat                     Kind = 9     // NIP-C7 chat message in a channel
	KindThread                   Kind = 11    // NIP-7D thread
	KindGenericRepost            Kind = 16    // NIP-18 repost of another kind
	KindPublicChatMetadata       Kind = 41    // NIP-28 public chat metadata
	KindVanish                   Kind = 62    // NIP-62 request to vanish
	KindAppData                  Kind = 78    // NIP-78 application data that is not replaceable
	KindGiftWrap                 Kind = 1059  // NIP-59 gift wrap, signed with a one-time key
	KindFileMetadata             Kind = 1063  // NIP-94 file metadata
	KindComment                  Kind = 1111  // NIP-22 comment
	KindGitPatch                 Kind = 1617  // NIP-34 patch
	KindGitPullRequest           Kind = 1618  // NIP-34 pull request
	KindGitPullRequestUpdate     Kind = 1619  // NIP-34 pull request update
	KindGitIssue                 Kind = 1621  // NIP-34 issue
	KindGitStatusOpen            Kind = 1630  // NIP-34 status: open
	KindGitStatusMerged          Kind = 1631  // NIP-34 status: merged or resolved
	KindGitStatusClosed          Kind = 1632  // NIP-34 status: closed
	KindGitStatusDraft           Kind = 1633  // NIP-34 status: draft
	KindReport                   Kind = 1984  // NIP-56 report
	KindRelayMemberAdded         Kind = 8000  // NIP-43 member added, signed by the relay
	KindRelayMemberRemoved       Kind = 8001  // NIP-43 member removed, signed by the relay
	KindIdentityArchived         Kind = 8002  // NIP-IA identity archived, signed by the relay
	KindIdentityUnarchived       Kind = 8003  // NIP-IA identity unarchived, signed by the relay
	KindPutUser                  Kind = 9000  // NIP-29 add a member or set its roles
	KindRemoveUser               Kind = 9001  // NIP-29 remove a member
	KindEditMetadata             Kind = 9002  // NIP-29 edit a channel
	KindDeleteEvent              Kind = 9005  // NIP-29 delete an event from a channel
	KindCreateChannel            Kind = 9007  // NIP-29 create a channel
	KindDeleteChannel            Kind = 9008  // NIP-29 delete a channel
	KindCreateInvite             Kind = 9009  // NIP-29 create an invite code
	KindUpdatePinList            Kind = 9010  // NIP-29 pin events in a channel
	KindJoinRequest              Kind = 9021  // NIP-29 request to join a channel
	KindLeaveRequest             Kind = 9022  // NIP-29 leave a channel
	KindRelayAddMember           Kind = 9030  // add a member to the community
	KindRelayRemoveMember        Kind = 9031  // remove a member from the community
	KindRelayChangeRole          Kind = 9032  // change a member's role in the community
	KindRelaySetProfile          Kind = 9033  // set the community's icon and display settings
	KindRelaySetGrant            Kind = 9034  // unsupported: give a member a community grant
	KindIdentityArchiveRequest   Kind = 9035  // NIP-IA request to archive an identity
	KindIdentityUnarchiveRequest Kind = 9036  // NIP-IA request to unarchive an identity
	KindRevokeAgent              Kind = 9037  // revoke the key of one of the author's agents
	KindAllowlistRemove          Kind = 9038  // unsupported: NIP-FI remove a key from the sign-in allowlist
	KindBan                      Kind = 9040  // ban a key from the community
	KindUnban                    Kind = 9041  // lift a ban
	KindTimeout                  Kind = 9042  // time out a user
	KindUntimeout                Kind = 9043  // lift a timeout
	KindResolveReport            Kind = 9044  // resolve or dismiss a report
	KindChangeSoloRole           Kind = 9050  // unsupported: change a role in a chat with an agent
	KindGovernanceCommand        Kind = 9060  // unsupported: NIP-GG change a repository's rules
	KindGitEvidence              Kind = 9061  // unsupported: NIP-GG review or check of a commit
	KindGitGrant                 Kind = 9062  // unsupported: NIP-GG give an agent access to a repository
	KindMuteList                 Kind = 10000 // NIP-51 mute list
	KindPinList                  Kind = 10001 // NIP-51 pinned notes
	KindRelayList                Kind = 10002 // NIP-65 relay list
	KindBookmarkList             Kind = 10003 // NIP-51 bookmarks
	KindEmojiList                Kind = 10030 // NIP-51 preferred emojis
	KindAgentProfile             Kind = 10100 // agent profile and channel invitation policy
	KindRelayMembers             Kind = 13534 // NIP-43 list of members, signed by the relay
	KindArchivedIdentities       Kind = 13535 // NIP-IA list of archived identities, signed by the relay
	KindPresence                 Kind = 20001 // user presence
	KindTyping                   Kind = 20002 // typing indicator
	KindAgentPresence            Kind = 20003 // presence of the author's agents
	KindReadPositions            Kind = 20078 // notice that a user's read positions moved, signed by the relay
	KindNotificationsChanged     Kind = 20079 // notice that a user's notification settings changed, signed by the relay
	KindHistoryChanged           Kind = 20080 // notice that a channel's history changed, signed by the relay
	KindLiveGiftWrap             Kind = 21059 // NIP-59 ephemeral gift wrap
	KindAuth                     Kind = 22242 // NIP-42 client authentication
	KindPairing                  Kind = 24134 // NIP-AB device pairing
	KindAgentFrame               Kind = 24200 // NIP-AO encrypted agent telemetry or control
	KindTurnProgress             Kind = 24201 // progress of a hosted agent's turn
	KindBlossomAuth              Kind = 24242 // Blossom authorization (BUD-01)
	KindIdentityBinding          Kind = 24243 // proof that a key belongs to an identity
	KindListenerAuth             Kind = 24245 // consent to a listener's access to mentions
	KindReadStateChanged         Kind = 24260 // unsupported: notice that read state in /buzz/v1 changed
	KindHuddleReaction           Kind = 24810 // emoji in a huddle
	KindHTTPAuth                 Kind = 27235 // NIP-98 HTTP authentication
	KindIdentityAssertion        Kind = 27236 // NIP-FI proof of a company identity
	KindRelayJoinRequest         Kind = 28934 // NIP-43 join the relay with an invite code
	KindRelayInvite              Kind = 28935 // NIP-43 invite code, issued by the relay on request
	KindRelayLeaveRequest        Kind = 28936 // NIP-43 leave the relay
	KindFollowSet                Kind = 30000 // NIP-51 follow set
	KindBookmarkSet              Kind = 30003 // NIP-51 bookmark set
	KindArticle                  Kind = 30023 // NIP-23 long-form article
	KindEmojiSet                 Kind = 30030 // NIP-51 emoji set
	KindReadState                Kind = 30078 // NIP-78 application data, such as NIP-RS read positions
	KindAgentMemory              Kind = 30174 // NIP-AE an agent's memory (engram)
	KindPersona                  Kind = 30175 // agent persona
	KindTeam                     Kind = 30176 // team of agents
	KindManagedAgent             Kind = 30177 // public state of a managed agent
	KindTeamCatalog              Kind = 30178 // shareable agent team, including its members
	KindPrivateManagedAgent      Kind = 30179 // private state of a managed agent
	KindEmojiEntry               Kind = 30180 // unsupported: NIP-CE one custom emoji
	KindAgentRoleGrant           Kind = 30181 // unsupported: NIP-OA give a group one of an agent's roles
	KindReminder                 Kind = 30300 // NIP-ER personal reminder
	KindUserStatus               Kind = 30315 // NIP-38 user status
	KindPushLease                Kind = 30350 // NIP-PL push notification lease
	KindSendLater                Kind = 30360 // NIP-SL message to be sent later
	KindSendLaterStatus          Kind = 30361 // NIP-SL outcome of a scheduled message, signed by the relay
	KindVerifiedProfile          Kind = 30382 // unsupported: NIP-85 name that the relay has verified
	KindGitRepository            Kind = 30617 // NIP-34 repository announcement
	KindGitState                 Kind = 30618 // NIP-34 repository state
	KindWorkflow                 Kind = 30620 // workflow definition
	KindProject                  Kind = 30621 // NIP-MP multi-repository project
	KindHiddenConversations      Kind = 30622 // conversations that a user has hidden, signed by the relay
	KindPinnedMessages           Kind = 30623 // NIP-PM pinned messages of a channel, signed by the relay
	KindRelayRole                Kind = 33534 // NIP-43 member role definition, signed by the relay
	KindChannelMetadata          Kind = 39000 // NIP-29 channel metadata, signed by the relay
	KindChannelAdmins            Kind = 39001 // NIP-29 channel admins, signed by the relay
	KindChannelMembers           Kind = 39002 // NIP-29 channel members, signed by the relay
	KindChannelRoles             Kind = 39003 // NIP-29 channel roles, signed by the relay
	KindChannelCall              Kind = 39004 // NIP-29 live call participants, signed by the relay
	KindChannelPins              Kind = 39005 // NIP-29 pinned events, signed by the relay
	KindWindowBounds             Kind = 39006 // channel page bounds, signed by the relay
	KindThreadBounds             Kind = 39007 // thread page bounds, signed by the relay
	KindMembershipSnapshot       Kind = 39008 // unsupported: NIP-CL summary of the reader's memberships
	KindPublicMembership         Kind = 39009 // unsupported: NIP-CL summary of an open channel's members
	KindGovernanceState          Kind = 39010 // unsupported: NIP-GG a repository's rules
	KindStaffRole                Kind = 39012 // unsupported: NIP-SR the reader's role among the relay's staff
	KindStreamMessageV2          Kind = 40002 // channel message with rich content
	KindMessageEdit              Kind = 40003 // edit of a channel message
	KindMessagePin               Kind = 40004 // pinned channel message
	KindMessageBookmark          Kind = 40005 // bookmarked channel message
	KindScheduledMessage         Kind = 40006 // channel message to be sent later
	KindMessageReminder          Kind = 40007 // reminder about a channel message
	KindMessageDiff              Kind = 40008 // channel message containing a diff
	KindPinMessage               Kind = 40010 // NIP-PM pin a message
	KindUnpinMessage             Kind = 40011 // NIP-PM unpin a message
	KindSystemMessage            Kind = 40099 // notice in a channel, signed by the relay
	KindCanvas                   Kind = 40100 // shared channel document
	KindChannelSummary           Kind = 40901 // channel summary, signed by the relay
	KindPresenceSnapshot         Kind = 40902 // presence snapshot, signed by the relay
	KindConversationCreated      Kind = 41001 // conversation created, signed by the relay
	KindOpenConversation         Kind = 41010 // open a conversation (direct messages)
	KindAddToConversation        Kind = 41011 // open a conversation with more members
	KindHideConversation         Kind = 41012 // hide a conversation
	KindFeedback                 Kind = 42000 // product feedback
	KindJobRequest               Kind = 43001 // agent job request
	KindJobAccepted              Kind = 43002 // agent job accepted
	KindJobProgress              Kind = 43003 // agent job progress
	KindJobResult                Kind = 43004 // agent job result
	KindJobCancel                Kind = 43005 // agent job canceled
	KindJobError                 Kind = 43006 // agent job failed
	KindMemberAdded              Kind = 44100 // notice to a user added to a channel, signed by the relay
	KindMemberRemoved            Kind = 44101 // notice to a user removed from a channel, signed by the relay
	KindTurnMetric               Kind = 44200 // NIP-AM usage metrics for an agent turn
	KindTurnRecord               Kind = 44201 // steps of a hosted agent's turn, signed by the relay
	KindForumPost                Kind = 45001 // forum post
	KindForumVote                Kind = 45002 // vote on a forum post or comment
	KindForumComment             Kind = 45003 // forum comment
	KindArtifact                 Kind = 45010 // unsupported: NIP-AR revision of an editable record
	KindArtifactRemoval          Kind = 45011 // unsupported: NIP-AR notice that an artifact left a channel
	KindWorkflowTriggered        Kind = 46001 // workflow triggered, signed by the relay
	KindWorkflowStepStarted      Kind = 46002 // workflow step started, signed by the relay
	KindWorkflowStepCompleted    Kind = 46003 // workflow step completed, signed by the relay
	KindWorkflowStepFailed       Kind = 46004 // workflow step failed, signed by the relay
	KindWorkflowCompleted        Kind = 46005 // workflow run completed, signed by the relay
	KindWorkflowFailed           Kind = 46006 // workflow run failed, signed by the relay
	KindWorkflowCanceled         Kind = 46007 // workflow run canceled, signed by the relay
	KindApprovalRequested        Kind = 46010 // approval requested, signed by the relay
	KindApprovalGranted          Kind = 46011 // approval granted, signed by the relay
	KindApprovalDenied           Kind = 46012 // approval denied, signed by the relay
	KindTriggerWorkflow          Kind = 46020 // trigger a workflow
	KindGrantApproval            Kind = 46030 // grant an approval
	KindDenyApproval             Kind = 46031 // deny an approval
	KindAuditEntry               Kind = 48001 // reserved: audit log entry
	KindHuddleStarted            Kind = 48100 // huddle started
	KindHuddleJoined             Kind = 48101 // user joined a huddle
	KindHuddleLeft               Kind = 48102 // user left a huddle
	KindHuddleEnded              Kind = 48103 // huddle ended
	KindHuddleLiveness           Kind = 48104 // unsupported: notice that a huddle is active
	KindHuddleGuidelines         Kind = 48106 // huddle guidelines
	KindMediaUpload              Kind = 49001 // reserved: upload in the audit log
)

// IsGiftWrap reports whether k is a NIP-59 gift wrap. Gift wraps are signed with a one-time key, so
// the author differs from the user that submits them.
func (k Kind) IsGiftWrap() bool { return k == KindGiftWrap || k == KindLiveGiftWrap }

// IsReplaceable reports whether only the newest event per author and kind is stored. This applies
// to kinds 0, 3 and 10000–19999 (NIP-01).
func (k Kind) IsReplaceable() bool {
	return k == KindMetadata || k == KindContacts || (k >= 10000 && k < 20000)
}

// IsEphemeral reports whether events are delivered live but never stored. This applies to kinds
// 20000–29999 (NIP-01).
func (k Kind) IsEphemeral() bool { return k >= 20000 && k < 30000 }

// IsAddressable reports whether only the newest event per author, kind and d tag is stored. This
// applies to kinds 30000–39999 (NIP-01).
func (k Kind) IsAddressable() bool { return k >= 30000 && k < 40000 }

// IsRegular reports whether k is not replaceable, ephemeral or addressable.
func (k Kind) IsRegular() bool {
	return !k.IsReplaceable() && !k.IsEphemeral() && !k.IsAddressable()
}
