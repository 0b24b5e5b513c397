package channel

const (
	MaxInlineChannels = maxInlineChannels
	MaxMembersListed  = maxMembersListed
	MaxAdminsListed   = maxAdminsListed
	MaxNotified       = maxNotified
)
