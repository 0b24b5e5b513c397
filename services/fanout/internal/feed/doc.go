// Package feed follows the logs of the communities that have subscriptions. It matches their
// events, checks access and queues deliveries for gateways. A feed subscribes to its own community's
// NATS subjects, so a node receives nothing of the communities that it does not serve.
//
// # Positions
//
// Each community has one feed, with a position in the log. A caught-up subscription shares that
// position. Any other subscription has its own, which may be behind the feed, ahead of it, or in
// another database history.
//
// A batch is a range of the log. It comes from NATS or from LogService.ReadLog, and it advances
// every position that lies in its range. Subscriptions that are behind therefore share reads, and
// one that is ahead skips what it has. The feed reads the log when:
//
//   - A batch from NATS does not continue its position.
//   - The poll of the heads shows entries that NATS has not delivered.
//   - A subscription is behind. The node keeps no events for this, because one that has since been
//     deleted must not be delivered.
//
// Ephemeral events have no position. They go to every matching subscription, caught up or not.
//
// # Concurrency
//
// One goroutine per feed owns its subscriptions and cached verdicts, and calls search itself. A
// slow call delays that community and no other. The feed cannot move during a read, so a
// subscription catches up however busy the community is. Between reads, the feed handles all queued
// input.
//
// Other goroutines only append to a feed's inbox. Lock order: Set.mu, then feed.mu.
package feed
