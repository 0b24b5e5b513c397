package bus

import "github.com/nats-io/nats.go/jetstream"

// JetStream exposes the NATS client so that tests can delete buckets.
func (b *Bus) JetStream() jetstream.JetStream { return b.js }

// SetJetStream replaces the NATS client so that tests can drop requests.
func (b *Bus) SetJetStream(js jetstream.JetStream) { b.js = js }
