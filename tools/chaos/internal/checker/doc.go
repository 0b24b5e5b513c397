// Package checker verifies a relay's delivery guarantees from a log of client activity.
//
// It sees only what clients see. An event or membership change commits at an unknown time between
// being sent and being acknowledged, so the checker reports a violation only if no commit time
// could explain the log. All times are offsets on the Log's clock.
//
// A Subscription is one reader's interest in one topic for the whole run. Each REQ sent for it is a
// Period.
//
// # Missed
//
// An acknowledged stored event must arrive in some period if either condition holds:
//
//   - The reader had access from before the event was sent until the end of the run.
//   - The event was acknowledged before a REQ that covers it, and the reader had access
//     from that REQ until its EOSE.
//
// An unacknowledged event may or may not arrive. The same is true of a live event whose reader was
// later removed.
//
// # Excused
//
// Ephemeral events are best effort. One that a live subscription with access never received is counted,
// but is not a violation. The only other excuse that the relay claims is for an event that is deleted or
// replaced before its delivery, and the clients publish no such events.
//
// # Duplicated
//
// An event must not arrive twice within one period. Repeats across periods are expected,
// because clients resubscribe with an overlap.
//
// # Forbidden
//
// A live event is forbidden if the reader had no access at any time between its sending and its
// arrival. For a stored event, the interval starts at the REQ instead.
//
// # Stray
//
// An event is stray if it was never published, belongs to another topic, arrives after CLOSED, or
// is ephemeral and arrives before EOSE.
//
// # Unexplained closes
//
// The reader's removal explains a CLOSED after EOSE. "Lagged" is a violation unless the database was
// rewound during the period, because nothing else destroys the data needed to continue. A CLOSED
// before EOSE is ignored, and the client retries. A disconnect is explained only if that connection's
// gateway was killed or stopped.
//
// # Pauses
//
// The checker reports the longest pause of three types. They are not violations.
//
//   - Ack: from an event's first sending until its OK, or until its publisher gives up. It includes
//     the publisher's retries and reconnects.
//   - Delivery: from the OK to the first arrival, on a connection that had its EOSE before the OK.
//   - Reconnect: the same on any other connection.
//
// Only readers who always had access count. Ephemeral events do not, because a frozen NATS server passes
// them on when it resumes. For each fanout kill that no other fault overlaps, the checker also records
// each subscription's longest pause, counting only time after the kill.
package checker
