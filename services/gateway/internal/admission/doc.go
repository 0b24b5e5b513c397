// Package admission decides what a gateway gives up when its backends are overloaded.
//
// # Logins
//
// An app's start is dozens of reads, and is useless until all of them succeed. A fair queue of reads
// gives everybody a few answers and then a timeout. A [Gate] therefore queues clients instead, and
// never delays a client that it has admitted.
//
//	newcomer ──▶ waiting ──turn──▶ admitted: busy ◀──▶ idle
//	    ▲           │
//	    └───────────┘ refused, with a time to return
//
// A person is busy while one of their keys has a read in progress. Newcomers get turns while few
// people are busy, so faster backends admit more of them, and no rate is configured. See ADR 137.
//
// # Shedding
//
// If the people who are connected exceed the capacity by themselves, the backends answer them late.
// The Gate then refuses typing, presence polls and periodic refreshes, in that order, and finally
// admits fewer newcomers. See ADR 157.
//
// A client can evade both by claiming to be a program. The pools behind the Gate limit what one person
// can take.
//
// Lock order: Gate.mu, then strain.mu.
package admission
