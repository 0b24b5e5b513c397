// Package admission decides what a gateway gives up when its backends are overloaded.
//
// # Logins
//
// An app's start is dozens of reads, and is useless until all of them succeed. A fair queue of reads
// gives everybody a few answers and then a timeout. A [Gate] therefore queues clients instead, and
// never delays a client that it has admitted.
//
//	newcomer ──▶ login queue ──▶ admitted: busy ◀──▶ idle
//	    ▲             │
//	    └─────────────┘ refused, with a time to return
//
// A person is busy while one of their keys has a read in progress. The Gate admits newcomers while
// few people are busy, so faster backends admit more of them, and no rate is configured. See ADR 137.
//
// # Shedding
//
// A gateway is overloaded when, for two seconds without a break, some request has been in a wait of
// over 100 ms. It then refuses typing and presence, until ten seconds after that has ended. See
// ADR 157.
//
// A client that claims to be a program skips the login queue, and keeps its presence. The pools behind
// the Gate limit what one person can take.
package admission
