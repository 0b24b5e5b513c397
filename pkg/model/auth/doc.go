// Package auth validates authentication events for WebSocket connections (NIP-42) and HTTP requests
// (NIP-98), and owner attestations for agents (NIP-OA).
//
// The package is stateless. Callers issue challenges, check membership, and prevent replay by
// recording event IDs for the length of the validity window. Validation errors contain no client
// input or relay data and are safe to return to clients.
package auth
