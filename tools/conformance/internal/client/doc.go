// Package client is the conformance suite's Nostr client (NIP-01, NIP-42, NIP-45). It records all
// frames in order, including malformed ones, and leaves assertions to the caller. It shares only
// the basic types in pkg/nostr with the relay, so that it does not inherit the relay's decoding
// bugs.
//
// Each Conn has one reader goroutine. All methods are safe for concurrent use.
package client
