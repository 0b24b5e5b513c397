// Package wsframe builds immutable WebSocket server frames (RFC 6455 §5) and writes them in
// batches. Server frames are not masked, so all recipients of an event can share the same bytes.
package wsframe
