// Package failpoint injects live-delivery bugs so that tests can confirm that tools/chaos detects
// them. It is active only with the "failpoint" build tag. Otherwise Enabled is the constant false
// and the compiler removes the guarded code.
//
// Each failpoint fires once per process, for the first event whose JSON contains its marker. An
// enabled build also fails to close the subscriptions of users removed from a channel. All
// functions are safe for concurrent use.
package failpoint

// Markers that trigger a failpoint when they appear in an event's content.
const (
	// MarkDrop withholds the event from one matching subscription.
	MarkDrop = "failpoint-drop"
	// MarkDuplicate delivers the event twice to one subscription.
	MarkDuplicate = "failpoint-duplicate"
	// MarkLeak delivers the event to one unauthorized subscription.
	MarkLeak = "failpoint-leak"
	// MarkClose closes one subscription as lagged after it receives the event.
	MarkClose = "failpoint-close"
)
