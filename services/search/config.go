package search

import (
	"errors"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

// Config holds the search.* settings. See package config for the struct tags.
type Config struct {
	config.Shared `group:"internal"`

	MaxRequests int64 `help:"Maximum number of concurrent requests of each class: queries, access checks and host lookups. Additional requests are rejected." default:"64" advanced:""`

	ReplicaURL  config.Secret `help:"Postgres URL of a streaming standby that runs queries whenever it has caught up with the primary." placeholder:"URL" advanced:"" group:"Read replica"`
	ReplicaWait time.Duration `help:"Maximum time a query waits for the standby before it runs on the primary." default:"100ms" advanced:"" group:"Read replica"`

	QueryTimeout time.Duration `help:"Maximum database time per request. Should exceed --postgres.statement-timeout." default:"15s" advanced:""`

	// MaxResponseSize is the maximum size of the events returned by one query, divided evenly among
	// its filters.
	MaxResponseSize int64 `default:"16MiB" type:"size" group:"internal"`
	// MaxCount is the maximum result of a COUNT. Requests that match more events are rejected.
	MaxCount int `default:"100000" group:"internal"`
	// AcquireTimeout is the maximum time to wait for a database connection.
	AcquireTimeout time.Duration `default:"5s" group:"internal"`
	// ReplicaLagTimeout is the maximum time an access check waits for the database to catch up after
	// a failover.
	ReplicaLagTimeout time.Duration `default:"1s" group:"internal"`
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config { return config.MustDefault(Config{}) }

// Validate reports all invalid settings.
func (c *Config) Validate() error {
	err := postgres.CheckURL(c.ReplicaURL)
	if err != nil {
		err = fmt.Errorf("replica-%w", err)
	}
	return errors.Join(err, config.CheckRanges(c))
}
