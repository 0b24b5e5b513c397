// Package partition serves the live subscriptions of one partition. It consumes the partition's
// committed and ephemeral streams, matches events, checks access and queues deliveries for
// gateways.
//
// # Concurrency
//
// The Run goroutine owns the subscriptions, indexes, cached verdicts and cursor. It never blocks on
// I/O. Worker goroutines do the I/O and report over channels: one consumer per stream, one replay
// per replay queue, and at most one access check.
//
// The two consumers form the feed, which runs only on demand:
//
//	         first subscription              stream heads read
//	[closed] ──────────────────▶ [opening] ───────────────────▶ [open]
//	    ▲                                                          │
//	    └────────── idle, consumer error or stream lost ───────────┘
//
// # Ordering
//
//   - Run adds subscriptions between envelopes. A new subscription starts after the last envelope
//     that was matched, so it sees every later one.
//   - An envelope that needs an access check pauses both streams, but not commands. After
//     Config.AccessRetryTimeout, subscriptions that still have no verdict are dropped with Lost.
//   - A subscription that resumes from an earlier position joins the index when its replay begins.
//     Its live deliveries are buffered until the replay reaches that point.
//   - A watermark lists a resumed subscription as caught up after all of its replayed and buffered
//     deliveries. Other replays do not delay it.
//
// # Gaps
//
// Committed events that were evicted from the stream are read from the journal in Postgres. If the
// whole stream is lost, gateways resubscribe and their replays read the journal. If the journal
// lacks the events too, the affected subscriptions are dropped with NOT_FOUND. Gaps in the
// ephemeral stream are counted in a metric and skipped.
package partition
