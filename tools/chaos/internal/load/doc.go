// Package load runs the clients of a chaos scenario: publishers, subscribers, and a channel owner
// who keeps removing and re-adding members. It records their activity in a checker.Log.
//
// The clients recover as real ones should. After a disconnect they move to the next gateway and
// resubscribe with an overlapping time range. They also resubscribe after a CLOSED, but a removed
// member first waits to be added back. Publishers resend an event until it is acknowledged or times
// out.
//
// Subscriber goroutines start in Prepare and stop in Close. Run waits for all the goroutines it
// starts.
package load
