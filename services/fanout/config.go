package fanout

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/feed"
)

// Config holds the fanout.* settings. See package config for the struct tags.
type Config struct {
	MaxSubscriptions int `help:"Maximum number of subscriptions per gateway on this replica." default:"1000000"`

	AccessTimeout      time.Duration `help:"Maximum duration of one access check or log read." default:"2s" advanced:"" group:"Timeouts"`
	AccessRetryTimeout time.Duration `help:"Maximum time a community pauses to retry a failed access check or log read before it drops the affected subscriptions." default:"10s" advanced:"" group:"Timeouts"`

	DrainGrace time.Duration `help:"Time gateways have to move their subscriptions to other replicas at shutdown." default:"3s" min:"0" advanced:"" group:"Startup and shutdown"`

	QueueItems int `help:"Maximum number of deliveries queued for one gateway." default:"16384" advanced:"" group:"Buffers"`
	QueueSize  int `help:"Maximum size of the deliveries queued for one gateway." default:"64MiB" type:"size" group:"Buffers"`

	// PollInterval is the interval between polls of the logs' heads and position updates to gateways.
	PollInterval time.Duration `default:"1s" group:"internal"`
	// BusTimeout is how long NATS may be unresponsive before gateways are notified, so that they can
	// move to another replica.
	BusTimeout time.Duration `default:"600ms" group:"internal"`
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config { return config.MustDefault(Config{}) }

// Validate reports all invalid settings.
func (c *Config) Validate() error { return config.CheckRanges(c) }

func (c *Config) link() deliver.Limits {
	return deliver.Limits{Items: c.QueueItems, Bytes: c.QueueSize, Handles: c.MaxSubscriptions}
}

func (c *Config) feed() feed.Config {
	return feed.Config{PollInterval: c.PollInterval, SearchTimeout: c.AccessTimeout, RetryTimeout: c.AccessRetryTimeout}
}
