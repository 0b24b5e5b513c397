// Package admission lets clients start at the rate at which the backends complete their reads.
//
// An app's start is dozens of reads, and is useless until all of them succeed. A fair queue of reads
// gives everybody a few answers and then a timeout. A [Gate] therefore queues clients instead, and
// never delays a client that it has admitted.
//
//	newcomer ──▶ waiting ──turn──▶ admitted: busy ◀──▶ idle
//	    ▲           │
//	    └───────────┘ refused, with a time to return
//
// A client is busy while it has a read in progress. Newcomers get turns while few clients are busy,
// so faster backends admit more of them, and no rate is configured.
//
// The Gate orders clients that cooperate. It is no defense against those that do not: the pools
// behind it limit what one person can take. See ADR 137.
package admission
