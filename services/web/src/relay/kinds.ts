// Generated from pkg/nostr/kind by "make gen-api". Do not edit.

/** The event kinds. See services/docs/reference/kinds.md. */
export const Kind = {
  /** user metadata */
  Metadata: 0,
  /** text note */
  Text: 1,
  /** follow list */
  Contacts: 3,
  /** encrypted direct message */
  DirectMessage: 4,
  /** deletion request */
  Deletion: 5,
  /** repost of a text note */
  Repost: 6,
  /** reaction */
  Reaction: 7,
  /** chat message in a channel */
  Chat: 9,
  /** thread */
  Thread: 11,
  /** repost of another kind */
  GenericRepost: 16,
  /** public chat metadata */
  PublicChatMetadata: 41,
  /** request to vanish */
  Vanish: 62,
  /** application data that is not replaceable */
  AppData: 78,
  /** gift wrap, signed with a one-time key */
  GiftWrap: 1059,
  /** file metadata */
  FileMetadata: 1063,
  /** comment */
  Comment: 1111,
  /** patch */
  GitPatch: 1617,
  /** pull request */
  GitPullRequest: 1618,
  /** pull request update */
  GitPullRequestUpdate: 1619,
  /** issue */
  GitIssue: 1621,
  /** status: open */
  GitStatusOpen: 1630,
  /** status: merged or resolved */
  GitStatusMerged: 1631,
  /** status: closed */
  GitStatusClosed: 1632,
  /** status: draft */
  GitStatusDraft: 1633,
  /** report */
  Report: 1984,
  /** member added */
  RelayMemberAdded: 8000,
  /** member removed */
  RelayMemberRemoved: 8001,
  /** identity archived */
  IdentityArchived: 8002,
  /** identity unarchived */
  IdentityUnarchived: 8003,
  /** add a member or set its roles */
  PutUser: 9000,
  /** remove a member */
  RemoveUser: 9001,
  /** edit a channel */
  EditMetadata: 9002,
  /** delete an event from a channel */
  DeleteEvent: 9005,
  /** create a channel */
  CreateChannel: 9007,
  /** delete a channel */
  DeleteChannel: 9008,
  /** create an invite code */
  CreateInvite: 9009,
  /** pin events in a channel */
  UpdatePinList: 9010,
  /** request to join a channel */
  JoinRequest: 9021,
  /** leave a channel */
  LeaveRequest: 9022,
  /** add a member to the community */
  RelayAddMember: 9030,
  /** remove a member from the community */
  RelayRemoveMember: 9031,
  /** change a member's role in the community */
  RelayChangeRole: 9032,
  /** set the community's icon and display settings */
  RelaySetProfile: 9033,
  /** give a member a community grant */
  RelaySetGrant: 9034,
  /** request to archive an identity */
  IdentityArchiveRequest: 9035,
  /** request to unarchive an identity */
  IdentityUnarchiveRequest: 9036,
  /** revoke the key of one of the author's agents */
  RevokeAgent: 9037,
  /** remove a key from the sign-in allowlist */
  AllowlistRemove: 9038,
  /** ban a key from the community */
  Ban: 9040,
  /** lift a ban */
  Unban: 9041,
  /** time out a user */
  Timeout: 9042,
  /** lift a timeout */
  Untimeout: 9043,
  /** resolve or dismiss a report */
  ResolveReport: 9044,
  /** change a role in a chat with an agent */
  ChangeSoloRole: 9050,
  /** change a repository's rules */
  GovernanceCommand: 9060,
  /** review or check of a commit */
  GitEvidence: 9061,
  /** give an agent access to a repository */
  GitGrant: 9062,
  /** mute list */
  MuteList: 10000,
  /** pinned notes */
  PinList: 10001,
  /** relay list */
  RelayList: 10002,
  /** bookmarks */
  BookmarkList: 10003,
  /** preferred emojis */
  EmojiList: 10030,
  /** agent profile and channel invitation policy */
  AgentProfile: 10100,
  /** list of members */
  RelayMembers: 13534,
  /** list of archived identities */
  ArchivedIdentities: 13535,
  /** user presence */
  Presence: 20001,
  /** typing indicator */
  Typing: 20002,
  /** presence of the author's agents */
  AgentPresence: 20003,
  /** notice that read positions moved */
  ReadPositions: 20078,
  /** notice that notification settings changed */
  NotificationsChanged: 20079,
  /** notice that a channel's history changed without an event */
  HistoryChanged: 20080,
  /** ephemeral gift wrap */
  LiveGiftWrap: 21059,
  /** client authentication */
  Auth: 22242,
  /** device pairing */
  Pairing: 24134,
  /** encrypted agent telemetry or control */
  AgentFrame: 24200,
  /** progress of a hosted agent's turn */
  TurnProgress: 24201,
  /** Blossom authorization */
  BlossomAuth: 24242,
  /** proof that a key belongs to an identity */
  IdentityBinding: 24243,
  /** consent to a listener's access to mentions */
  ListenerAuth: 24245,
  /** notice that read state in /buzz/v1 changed */
  ReadStateChanged: 24260,
  /** emoji in a huddle */
  HuddleReaction: 24810,
  /** HTTP authentication */
  HTTPAuth: 27235,
  /** proof of a company identity */
  IdentityAssertion: 27236,
  /** join the relay with an invite code */
  RelayJoinRequest: 28934,
  /** invite code, issued by the relay on request */
  RelayInvite: 28935,
  /** leave the relay */
  RelayLeaveRequest: 28936,
  /** follow set */
  FollowSet: 30000,
  /** bookmark set */
  BookmarkSet: 30003,
  /** long-form article */
  Article: 30023,
  /** emoji set */
  EmojiSet: 30030,
  /** application data, such as NIP-RS read positions */
  ReadState: 30078,
  /** an agent's memory (engram) */
  AgentMemory: 30174,
  /** agent persona */
  Persona: 30175,
  /** team of agents */
  Team: 30176,
  /** public state of a managed agent */
  ManagedAgent: 30177,
  /** shareable agent team, including its members */
  TeamCatalog: 30178,
  /** private state of a managed agent */
  PrivateManagedAgent: 30179,
  /** one custom emoji */
  EmojiEntry: 30180,
  /** give a group one of an agent's roles */
  AgentRoleGrant: 30181,
  /** personal reminder */
  Reminder: 30300,
  /** user status */
  UserStatus: 30315,
  /** push notification lease */
  PushLease: 30350,
  /** message to be sent later */
  SendLater: 30360,
  /** outcome of a scheduled message */
  SendLaterStatus: 30361,
  /** name that the relay has verified */
  VerifiedProfile: 30382,
  /** repository announcement */
  GitRepository: 30617,
  /** repository state */
  GitState: 30618,
  /** workflow definition */
  Workflow: 30620,
  /** multi-repository project */
  Project: 30621,
  /** conversations that a user has hidden */
  HiddenConversations: 30622,
  /** pinned messages of a channel */
  PinnedMessages: 30623,
  /** member role definition */
  RelayRole: 33534,
  /** channel metadata */
  ChannelMetadata: 39000,
  /** channel admins */
  ChannelAdmins: 39001,
  /** channel members */
  ChannelMembers: 39002,
  /** channel roles */
  ChannelRoles: 39003,
  /** live call participants */
  ChannelCall: 39004,
  /** pinned events; with an h tag, an unstored thread summary */
  ChannelPins: 39005,
  /** channel page bounds */
  WindowBounds: 39006,
  /** thread page bounds */
  ThreadBounds: 39007,
  /** summary of the reader's memberships */
  MembershipSnapshot: 39008,
  /** summary of an open channel's members */
  PublicMembership: 39009,
  /** a repository's rules */
  GovernanceState: 39010,
  /** the reader's role among the relay's staff */
  StaffRole: 39012,
  /** channel message with rich content */
  StreamMessageV2: 40002,
  /** edit of a channel message */
  MessageEdit: 40003,
  /** pinned channel message */
  MessagePin: 40004,
  /** bookmarked channel message */
  MessageBookmark: 40005,
  /** channel message to be sent later */
  ScheduledMessage: 40006,
  /** reminder about a channel message */
  MessageReminder: 40007,
  /** channel message containing a diff */
  MessageDiff: 40008,
  /** pin a message */
  PinMessage: 40010,
  /** unpin a message */
  UnpinMessage: 40011,
  /** notice in a channel */
  SystemMessage: 40099,
  /** shared channel document */
  Canvas: 40100,
  /** channel summary */
  ChannelSummary: 40901,
  /** presence snapshot */
  PresenceSnapshot: 40902,
  /** conversation created */
  ConversationCreated: 41001,
  /** open a conversation (direct messages) */
  OpenConversation: 41010,
  /** open a copy of the conversation in the h tag with more members */
  AddToConversation: 41011,
  /** hide the conversation in the h tag */
  HideConversation: 41012,
  /** product feedback */
  Feedback: 42000,
  /** agent job request */
  JobRequest: 43001,
  /** agent job accepted */
  JobAccepted: 43002,
  /** agent job progress */
  JobProgress: 43003,
  /** agent job result */
  JobResult: 43004,
  /** agent job canceled */
  JobCancel: 43005,
  /** agent job failed */
  JobError: 43006,
  /** notice to a user added to a channel */
  MemberAdded: 44100,
  /** notice to a user removed from a channel */
  MemberRemoved: 44101,
  /** usage metrics for an agent turn */
  TurnMetric: 44200,
  /** steps of a hosted agent's turn */
  TurnRecord: 44201,
  /** forum post */
  ForumPost: 45001,
  /** vote on a forum post or comment */
  ForumVote: 45002,
  /** forum comment */
  ForumComment: 45003,
  /** revision of an editable record */
  Artifact: 45010,
  /** notice that an artifact left a channel */
  ArtifactRemoval: 45011,
  /** workflow triggered */
  WorkflowTriggered: 46001,
  /** workflow step started */
  WorkflowStepStarted: 46002,
  /** workflow step completed */
  WorkflowStepCompleted: 46003,
  /** workflow step failed */
  WorkflowStepFailed: 46004,
  /** workflow run completed */
  WorkflowCompleted: 46005,
  /** workflow run failed */
  WorkflowFailed: 46006,
  /** workflow run canceled */
  WorkflowCanceled: 46007,
  /** approval requested */
  ApprovalRequested: 46010,
  /** approval granted */
  ApprovalGranted: 46011,
  /** approval denied */
  ApprovalDenied: 46012,
  /** trigger a workflow */
  TriggerWorkflow: 46020,
  /** grant an approval */
  GrantApproval: 46030,
  /** deny an approval */
  DenyApproval: 46031,
  /** reserved: audit log entry */
  AuditEntry: 48001,
  /** huddle started */
  HuddleStarted: 48100,
  /** user joined a huddle */
  HuddleJoined: 48101,
  /** user left a huddle */
  HuddleLeft: 48102,
  /** huddle ended */
  HuddleEnded: 48103,
  /** notice that a huddle is active */
  HuddleLiveness: 48104,
  /** huddle guidelines */
  HuddleGuidelines: 48106,
  /** reserved: upload in the audit log */
  MediaUpload: 49001,
} as const;
