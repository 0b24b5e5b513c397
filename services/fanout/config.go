package fanout

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/feed"
)

// Config holds the fanout.* settings. See package config for the struct tags.
type Config struct {
	MaxSubscriptions int `help:"Maximum number of subscriptions per gateway on this replica." default:"1000000" advanced:""`

	// PollInterval is the interval between polls of the logs' heads and position updates to gateways.
	PollInterval time.Duration `default:"1s" group:"internal"`
	// BusTimeout is how long NATS may be unresponsive before new subscriptions stop waiting for it.
	BusTimeout time.Duration `default:"600ms" group:"internal"`
	// AccessTimeout is the maximum duration of one access check or log read.
	AccessTimeout time.Duration `default:"2s" group:"internal"`
	// AccessRetryTimeout is the maximum time a community pauses to retry a failed access check or
	// log read before it drops the affected subscriptions.
	AccessRetryTimeout time.Duration `default:"10s" group:"internal"`
	// DrainGrace is the time gateways have to move their subscriptions to other replicas at
	// shutdown.
	DrainGrace time.Duration `default:"3s" min:"0" group:"internal"`
	// QueueSize is the maximum size of the deliveries queued for one gateway.
	QueueSize int `default:"64MiB" type:"size" group:"internal"`
}

// queueItems is the maximum number of deliveries queued for one gateway.
const queueItems = 16384

// DefaultConfig returns the default settings.
func DefaultConfig() Config { return config.MustDefault(Config{}) }

// Validate reports all invalid settings.
func (c *Config) Validate() error { return config.CheckRanges(c) }

func (c *Config) link() deliver.Limits {
	return deliver.Limits{Items: queueItems, Bytes: c.QueueSize, Handles: c.MaxSubscriptions}
}

func (c *Config) feed() feed.Config {
	return feed.Config{
		PollInterval: c.PollInterval, BusTimeout: c.BusTimeout, SearchTimeout: c.AccessTimeout,
		RetryTimeout: c.AccessRetryTimeout,
	}
}
