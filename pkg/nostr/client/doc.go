// Package client talks to a Nostr relay over WebSocket (NIP-01, NIP-42) or signed HTTP (NIP-98).
//
//   - [Client] multiplexes concurrent publishes and subscriptions over one WebSocket connection.
//   - [HTTPClient] publishes, queries and calls other HTTP routes without a lasting connection.
//   - [Conn] reads and writes individual frames, for protocol tests and load generators.
//
// Client and HTTPClient verify the ID and signature of every event they return. They do not check
// that an event matches the filters, and they never retry or reconnect. Most programs should use
// package sdk, which does.
//
// Events and error messages contain text chosen by the relay. Remove control characters before
// writing them to a terminal.
package client
