// Package model is a brute-force reference model of NIP-01 and NIP-09, used as the oracle for the
// differential cases. It favors simplicity over speed and shares only the basic types in pkg/nostr
// with the relay. A Store is not safe for concurrent use.
package model
