// Package protocol implements the Nostr protocol for one WebSocket connection: NIP-42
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
// Lock order: live.Live.mu, Socket.mu, subscription.mu, the connection's send queue.
//
// # Subscription phases
//
//	history ──▶ attaching ──EOSE──▶ live
//	   └────────────EOSE─────────────▲
//
// A subscription can close in any phase. It registers with fanout after its history, at the
// position where the query ended. One that is likely to be a lookup gets its EOSE first and
// registers a moment later, if it is still open. A resumed one gets its EOSE before the events that
// it missed.
package protocol
