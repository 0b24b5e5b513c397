package tenant

// MaxModerationList is the maximum number of entries returned from a moderation list, newest first.
// The moderation log retains this many entries regardless of their age.
const MaxModerationList = 500
