// Package fanout matches committed events against the live subscriptions of gateways.
//
// A node holds only soft state: the subscriptions registered on its Attach streams, an index of
// their filters, and its position in each partition. Any node can serve any partition. When a node
// fails, gateways resume their subscriptions on another node from the last known position.
//
// # Data flow
//
//	stream receiver ──commands──▶ partition ──deliveries──▶ link ──▶ stream sender
//	                               ▲     ▲
//	                    JetStream ─┘     └─▶ search (access checks, journal)
//
// Each partition runs in its own goroutine and never blocks on a gateway. A stalled gateway or a
// partition waiting for search therefore delays no others. See internal/partition for ordering and
// internal/deliver for backpressure.
//
// # Guarantees
//
//   - A subscription receives each matching event once, and only if its principal can read it.
//   - A node never silently skips a committed event. It ends the subscription with Lost instead.
//     Lost is always the last item for a handle.
//   - Events arrive in stream order for each handle. A resumed handle's replay may interleave with
//     live events for other handles. A Watermark that lists the handle marks the end of its replay.
//   - A node reports when NATS becomes unavailable and when it recovers. Subscriptions stay
//     registered in between and catch up afterward.
//   - A position with index math.MaxUint32 refers to the end of its message.
//   - Ephemeral events are guaranteed only while their stream retains them (60 seconds). If they
//     expire or NATS restarts, they are skipped without Lost.
package fanout
