// Package session implements the Nostr protocol for one WebSocket connection: NIP-42
// authentication, NIP-01 events and subscriptions, and NIP-45 counts.
//
// # Guarantees
//
// Every EVENT gets exactly one OK. Every REQ gets EOSE or CLOSED unless the client closes or
// replaces it first. Every COUNT gets COUNT or CLOSED. A subscription sends no events after it is
// closed or replaced. Each live event is sent once, or the subscription is closed as lagged.
//
// # Concurrency
//
// The connection's read loop decodes frames and handles AUTH, EVENT and CLOSE. It applies
// backpressure by blocking. REQ and COUNT run in a per-connection worker pool. Verdicts and live
// events arrive on goroutines shared by all connections, so those callbacks only enqueue frames. A
// panic in the read loop, a worker, a verdict or a delivery closes only the affected connection.
//
// Lock order: live.Attachment, Session.mu, subscription.mu, the connection's send queue.
//
// # Subscription phases
//
//	attaching ──▶ history ──EOSE──▶ catch-up ──buffer empty──▶ live
//
// A subscription can close in any phase. Until it is live, incoming events go to a bounded buffer.
// Events visible in the history query's snapshot are dropped as duplicates in every phase.
// A resumable subscription has no buffer: it refuses events, and package live replays them later.
package session
