// Package live registers subscriptions with fan-out nodes and delivers their events. When a node
// fails, is overloaded or is no longer the preferred one, it resumes the subscription on another
// node from the last position seen.
//
// Each event is delivered at most once and in stream order. If a gap cannot be avoided, the Target
// is notified.
//
// An Attachment is one subscription to one topic. A link is a gRPC stream to one node. A binding is
// an attachment's registration on a link; there are two during a migration.
//
// # Goroutines
//
// A single event loop owns placement. Other goroutines post operations to it without blocking. Each
// link has a sender and a receiver goroutine. The receiver delivers events directly to Targets,
// bypassing the loop.
//
// Locks are acquired in this order: Attachment.mu, the Target's locks, inbox.mu. The loop holds no
// lock when it calls a Target.
//
// # Attachment states
//
//	waiting ──Subscribe──▶ subscribed ──Attached──▶ attached ◀──▶ migrating
//	   ▲                       │                       │
//	   └───────────────────────┴───────────────────────┘ link down, or node overloaded
//
// Migration is make-before-break: the old binding is removed after the new node confirms. An
// attachment is lost if it stays unattached for Config.AttachTimeout, or if its node drops it for
// any reason other than overload.
//
// # Positions
//
// An attachment records the last position delivered in each stream. Its mutex is held during
// delivery, so two nodes cannot reorder events during a migration.
//
// A link records its node's progress in each partition, from all deliveries and watermarks. An idle
// attachment resumes from there rather than from its own last event. The exception is a binding
// that is still replaying, which lasts until a watermark lists it as caught up.
//
// # Groups
//
// A Group exports the positions of one subscription's attachments as a checkpoint, from which any
// gateway can continue. A replay can exceed every queue, so its Sink may refuse events. The
// attachment then returns to the waiting state until the Sink is ready.
package live
