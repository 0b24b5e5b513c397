// Package fanout matches committed events against the live subscriptions of gateways.
//
// A replica holds only soft state: the subscriptions registered on its Attach streams, an index of
// their filters, and its position in the log of each of their communities. Any replica can serve any
// community. When a replica fails, gateways resume their subscriptions on another from the last
// position.
//
// # Data flow
//
//	stream receiver ──commands──▶ feed ──deliveries──▶ link ──▶ stream sender
//	                              ▲  ▲
//	                        NATS ─┘  └─▶ search (access checks, the log)
//
// Each community's feed runs in its own goroutine and never blocks on a gateway. A stalled gateway
// or a feed waiting for search therefore delays no others. See internal/feed for ordering and
// internal/deliver for backpressure.
//
// # Guarantees
//
//   - A subscription receives each matching stored event after its position once, in commit order,
//     and only if its principal can read it. It may skip an event that has been deleted or
//     replaced.
//   - A replica that cannot keep that promise ends the subscription with Lost, which is always the
//     last item for a handle.
//   - Without NATS, stored events are delayed by about a second and ephemeral events are lost.
package fanout
