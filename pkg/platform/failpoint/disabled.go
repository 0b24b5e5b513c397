//go:build !failpoint

package failpoint

// Enabled reports whether failpoints are compiled in.
const Enabled = false

// Drops reports whether to withhold the JSON-encoded event from a subscription.
func Drops([]byte) bool { return false }

// Duplicates reports whether to deliver the event twice.
func Duplicates([]byte) bool { return false }

// Leaks reports whether to deliver the event despite a failed access check.
func Leaks([]byte) bool { return false }

// Closes reports whether to close the subscription that received the event.
func Closes([]byte) bool { return false }
