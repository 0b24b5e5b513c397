// Package bus is the services' NATS client. It provides best-effort messages and in-memory key-value
// buckets. Nothing on the bus is durable: committed events are in Postgres, and packages commitlog
// and commitlog read them from there.
//
// Sending fails immediately while disconnected; nothing is buffered. Subjects are defined in package
// subject and payloads in apiary.bus.v1. Trace context travels in message headers.
//
// Blocking methods call their handlers serially, on the caller's goroutine.
package bus
