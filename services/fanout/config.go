package fanout

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/partition"
)

// Config holds the fanout.* settings. See package config for the struct tags.
type Config struct {
	config.Shared `group:"internal"`

	MaxSubscriptions int `help:"Maximum number of subscriptions per gateway on this replica." default:"1000000"`
	DedupEvents      int `help:"Number of recent event IDs cached per partition to drop duplicates." default:"8192" advanced:""`
	MaxReplays       int `help:"Maximum number of concurrent replays for resuming gateways." default:"16" advanced:""`

	AccessTimeout      time.Duration `help:"Maximum duration of one access check." default:"2s" advanced:"" group:"Timeouts"`
	AccessRetryTimeout time.Duration `help:"Maximum time a partition pauses to retry a failed access check before it drops the affected subscriptions." default:"10s" advanced:"" group:"Timeouts"`
	ReplayTimeout      time.Duration `help:"Maximum duration of one replay." default:"1m" advanced:"" group:"Timeouts"`

	DrainGrace time.Duration `help:"Time gateways have to move their subscriptions to other replicas at shutdown." default:"3s" min:"0" advanced:"" group:"Startup and shutdown"`

	QueueItems       int `help:"Maximum number of deliveries queued for one gateway." default:"16384" advanced:"" group:"Buffers"`
	QueueSize        int `help:"Maximum size of the deliveries queued for one gateway." default:"64MiB" type:"size" group:"Buffers"`
	ReplayBufferSize int `help:"Maximum size of the live deliveries buffered per gateway and partition during a replay." default:"16MiB" type:"size" advanced:"" group:"Buffers"`

	// ReplayItems is the maximum number of deliveries in a replay buffer.
	ReplayItems int `default:"16384" group:"internal"`
	// IdleGrace is how long a partition is consumed after its last subscription ends.
	IdleGrace time.Duration `default:"30s" group:"internal"`
	// WatermarkInterval is the interval between position updates to gateways.
	WatermarkInterval time.Duration `default:"1s" group:"internal"`
	// OpenTimeout is how long a new subscription waits for NATS to become reachable.
	OpenTimeout time.Duration `default:"10s" group:"internal"`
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

func (c *Config) partition() partition.Config {
	return partition.Config{
		Partitions: c.Partitions, IdleGrace: c.IdleGrace, WatermarkInterval: c.WatermarkInterval, OpenTimeout: c.OpenTimeout,
		DedupEvents: c.DedupEvents, AccessTimeout: c.AccessTimeout, AccessRetryTimeout: c.AccessRetryTimeout,
		ReplayBufferItems: c.ReplayItems, ReplayBufferSize: c.ReplayBufferSize, ReplayTimeout: c.ReplayTimeout,
	}
}
