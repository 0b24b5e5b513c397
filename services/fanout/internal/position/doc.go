// Package position defines stream positions and a deduplication window.
//
// Together they detect both sources of duplicates. A message redelivered by the bus has a position
// that was already processed. An event republished by the outbox after JetStream's deduplication
// window has a new position but the same Key.
package position
