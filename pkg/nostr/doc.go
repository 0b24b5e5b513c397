// Package nostr defines the core types of the Nostr protocol (NIP-01): events, tags, kinds,
// filters, keys and signatures. Package wire encodes and decodes frames, and package auth validates
// authentication events.
//
// The package does no I/O other than reading crypto/rand. All functions are safe for concurrent
// use, but an Event or Filter must not be modified once it is shared between goroutines.
//
// Strings in events and filters must be valid UTF-8 and may contain any code point, including NUL.
// Package wire guarantees this for client input. The ID of an event that contains invalid UTF-8 is
// undefined.
package nostr
