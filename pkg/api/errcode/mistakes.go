package errcode

// The codes of this file each name one mistake that a person can make in a form, so that a client can
// explain it in the person's language. Such an error has the status of a general code: 400, 403 or 409.

// Codes for a value that a person has entered.
const (
	// NameRequired means that the name is empty.
	NameRequired Code = "name_required"
	// NameInvalid means that the name is empty or too long, or has characters that are not allowed.
	NameInvalid Code = "name_invalid"
	// TextTooLong means that a text exceeds its limit, which the message gives in bytes.
	TextTooLong Code = "text_too_long"
	// NumberTooLarge means that a number is out of its range, whose upper end the message gives.
	NumberTooLarge Code = "number_too_large"
	// TooManyItems means that a list exceeds its limit, which the message gives.
	TooManyItems Code = "too_many_items"
	// LifetimeTooLong means that the lifetime exceeds the limit, which the message gives in days.
	LifetimeTooLong Code = "lifetime_too_long"
	// QuotaReached means that the caller or the channel has too many of something. The message gives the limit.
	QuotaReached Code = "quota_reached"
	// HuddleLimit means that the community or the caller has too many huddles in progress.
	HuddleLimit Code = "huddle_limit"
	// HuddleEnded means that the huddle is not in progress.
	HuddleEnded Code = "huddle_ended"
	// ChannelNameTaken means that another channel has the name.
	ChannelNameTaken Code = "channel_name_taken"
	// ChannelNameArchived means that an archived channel has the name.
	ChannelNameArchived Code = "channel_name_archived"
	// NameTaken means that one of the caller's agents, or a member, has the name.
	NameTaken Code = "name_taken"
	// NameManaged means that the community takes people's names from company sign-in.
	NameManaged Code = "name_managed"
	// HandleInvalid means that a group's handle is empty, too long or reserved, or has characters that are not
	// allowed.
	HandleInvalid Code = "handle_invalid"
	// IconInvalid means that the icon is neither a web address nor a small image.
	IconInvalid Code = "icon_invalid"
	// NetworkInvalid means that the text is not an IP address or a network that can be blocked.
	NetworkInvalid Code = "network_invalid"
	// ScopesEmpty means that a token has no scope.
	ScopesEmpty Code = "scopes_empty"
	// ScopeNotPerChannel means that one of a token's scopes cannot be limited to channels.
	ScopeNotPerChannel Code = "scope_not_per_channel"
	// DefaultChannelInvalid means that a default channel is not one that any member can join.
	DefaultChannelInvalid Code = "default_channel_invalid"
)

// Codes for notifications.
const (
	// EmailInvalid means that the text is not an email address.
	EmailInvalid Code = "email_invalid"
	// EmailDisabled means that the relay does not send email.
	EmailDisabled Code = "email_disabled"
	// EmailManaged means that the community sends email only to the address of a company account.
	EmailManaged Code = "email_managed"
	// EmailLimit means that too many verification emails were sent today.
	EmailLimit Code = "email_limit"
	// CodeWrong means that the verification code is wrong.
	CodeWrong Code = "code_wrong"
	// CodeExpired means that the verification code has expired or was tried too often.
	CodeExpired Code = "code_expired"
	// QuietHoursInvalid means that the quiet hours lack a start or an end, or both are equal.
	QuietHoursInvalid Code = "quiet_hours_invalid"
	// TimeZoneUnknown means that the time zone is not an IANA name.
	TimeZoneUnknown Code = "time_zone_unknown"
	// TooManyKeywords means that there are more keywords than the limit, which the message gives.
	TooManyKeywords Code = "too_many_keywords"
	// KeywordInvalid means that a keyword is too short or too long. The message ends with the limit.
	KeywordInvalid Code = "keyword_invalid"
	// TooManyLevels means that too many channels have their own notification level. The message gives the limit.
	TooManyLevels Code = "too_many_levels"
	// PauseTooLong means that notifications would be paused for more than a year.
	PauseTooLong Code = "pause_too_long"
)

// Codes for people and their roles.
const (
	// NotForGuests means that a guest may not do this.
	NotForGuests Code = "not_for_guests"
	// TargetNotPerson means that the target is an agent, or is not a member of the community.
	TargetNotPerson Code = "target_not_person"
	// AgentRoleTooHigh means that an agent would have a higher role than its owner.
	AgentRoleTooHigh Code = "agent_role_too_high"
	// AgentsDisabled means that the community does not admit agents.
	AgentsDisabled Code = "agents_disabled"
	// EscrowDisabled means that the relay cannot hold keys, which company sign-in, hosted agents and bots need.
	EscrowDisabled Code = "escrow_disabled"
	// OwnerCannotLeave means that an owner of the community cannot leave it or delete their account.
	OwnerCannotLeave Code = "owner_cannot_leave"
	// RecordsKept means that a legal hold or the community's settings forbid erasing this.
	RecordsKept Code = "records_kept"
	// KeyExportDisabled means that the community does not let people export the keys that it holds.
	KeyExportDisabled Code = "key_export_disabled"
	// TargetOutranks means that the target's role is not below the caller's.
	TargetOutranks Code = "target_outranks"
	// TargetDeactivated means that the target's company account is deactivated at the provider.
	TargetDeactivated Code = "target_deactivated"
	// TargetOffboarded means that the relay's operator has offboarded the target.
	TargetOffboarded Code = "target_offboarded"
	// KeyReplaced means that the key was already replaced.
	KeyReplaced Code = "key_replaced"
	// KeyInUse means that the new key is already in use in the community.
	KeyInUse Code = "key_in_use"
	// RecoveryCodeInvalid means that the recovery code is too old, or was made for another community.
	RecoveryCodeInvalid Code = "recovery_code_invalid"
	// SecondAdminRequired means that the community lacks two admins who may approve a transfer.
	SecondAdminRequired Code = "second_admin_required"
	// TakeoverDisabled means that the operator has not allowed takeovers.
	TakeoverDisabled Code = "takeover_disabled"
)

// Codes for company sign-in.
const (
	// AccountNotAdmitted means that the account is not in a group or a domain that may use the community.
	AccountNotAdmitted Code = "account_not_admitted"
	// AccountDeactivated means that the caller's company account is deactivated.
	AccountDeactivated Code = "account_deactivated"
	// OtherAccount means that the person signed in with an account that is not their key's.
	OtherAccount Code = "other_account"
	// SignInExpired means that a sign-in or its test has expired, or began elsewhere or under other settings.
	SignInExpired Code = "sign_in_expired"
	// IssuerUnusable means that the relay cannot reach the issuer, or finds no OpenID Connect provider there.
	IssuerUnusable Code = "issuer_unusable"
	// DomainInvalid means that a domain is not a plain name.
	DomainInvalid Code = "domain_invalid"
)

// Codes for workflows, approvals and repositories.
const (
	// CommandTaken means that another workflow of the channel has the command. The message quotes that workflow's
	// name.
	CommandTaken Code = "command_taken"
	// WorkflowDisabled means that the workflow is disabled.
	WorkflowDisabled Code = "workflow_disabled"
	// WorkflowOwnerRequired means that only the workflow's owner may do this.
	WorkflowOwnerRequired Code = "workflow_owner_required"
	// SecretInvalid means that a secret's name or value is malformed.
	SecretInvalid Code = "secret_invalid"
	// OriginInvalid means that a secret's origin is not a scheme, a host and a port.
	OriginInvalid Code = "origin_invalid"
	// AlreadyDecided means that the request was already decided, or has ended.
	AlreadyDecided Code = "already_decided"
	// SelfApproval means that the person who started a run may not approve it.
	SelfApproval Code = "self_approval"
	// AuthorUnknown means that a reported event was not found, so the report cannot lead to a sanction.
	AuthorUnknown Code = "author_unknown"
	// RepositoryNameInvalid means that the repository's name is malformed.
	RepositoryNameInvalid Code = "repository_name_invalid"
	// RepositoryNameTaken means that another repository, which may be deleted or unlisted, has the name.
	RepositoryNameTaken Code = "repository_name_taken"
	// BranchInvalid means that the text is not a branch name, or a pattern of branches or tags.
	BranchInvalid Code = "branch_invalid"
)
