package bus

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// JetStream exposes the NATS client so that tests can purge and delete streams.
func (b *Bus) JetStream() jetstream.JetStream { return b.js }

// WithHeartbeat shortens a consumer's heartbeat and gap check intervals.
func WithHeartbeat(d time.Duration) OrderedOption {
	return func(o *ordered) { o.heartbeatInterval, o.gapCheckInterval = d, d/2 }
}

// SetJetStream replaces the NATS client so that tests can drop requests.
func (b *Bus) SetJetStream(js jetstream.JetStream) { b.js = js }
