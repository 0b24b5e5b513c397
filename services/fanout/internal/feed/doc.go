// Package feed follows the logs of the communities that have subscriptions. It matches their
// events, checks access and queues deliveries for gateways. A feed subscribes to its own community's
// NATS subjects, so a replica receives nothing of the communities that it does not serve.
//
// # Positions
//
// Each community has one feed, with a position in the log. A caught-up subscription shares that
// position. Any other subscription has its own, which may be behind the feed, ahead of it, or in
// another database epoch. A new one that is ahead joins only when the feed has reached it.
//
// A batch is a range of the log. It comes from NATS or from LogService.ReadLog, and it advances
// every position that lies in its range. Subscriptions that are behind therefore share reads, and
// one that is ahead skips what it has. The feed reads the log when:
//
//   - A batch from NATS does not continue its position.
//   - The poll of the heads shows entries that NATS has not delivered.
//   - A subscription is behind. The replica keeps events for this only while it reads, because one
//     that has since been deleted must not be delivered.
//
// Ephemeral events have no position. They go to every matching subscription, caught up or not.
//
// # Concurrency
//
// One goroutine per feed owns its subscriptions and cached permissions. It waits for search only to
// repair its own position, or to refresh permissions that an event needs. A slow call delays that
// community and no other.
//
// The calls for new subscriptions run in the background, so that logins do not delay deliveries: one
// check of their access before they join, and one read of the log at a time while they are behind.
//
// Other goroutines only append to a feed's inbox. Lock order: Set.mu, then feed.mu.
package feed
