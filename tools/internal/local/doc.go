// Package local runs a multi-process cluster on this machine, with one NATS server and one Postgres
// server, and injects faults into it.
//
// Between Start and Close, the methods that act on a single process are safe for concurrent use.
package local
