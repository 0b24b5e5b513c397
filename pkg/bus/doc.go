// Package bus is the services' NATS client. It provides acknowledged publishing, ordered
// consumption with gap detection, best-effort notifications, key-value buckets and the stream
// definitions. For durable consumers, see package commitlog.
//
// Publishing fails immediately while disconnected; nothing is buffered. A consumer never skips
// messages silently: it reports gaps and recreated streams. Subjects are defined in package subject
// and payloads in apiary.bus.v1. Trace context travels in message headers.
//
// Blocking methods call their handlers serially, on the caller's goroutine.
package bus
