package workflow

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/config"
)

// Config holds the workflow.* settings. See package config for the struct tags.
type Config struct {
	MaxConcurrentRuns int           `help:"Maximum number of runs that execute concurrently per community, across all replicas. One person may use a quarter of them. Additional runs wait. Runs in a delay or approval do not count." default:"100" max:"5000" advanced:""`
	RunRetention      time.Duration `help:"How long to keep finished runs and unused workflow versions." default:"720h" advanced:""`
	WebhookAllow      []string      `help:"Internal host names, IP addresses and CIDR prefixes that call_webhook steps in every community may reach. Public addresses are always allowed." placeholder:"HOST"`
}

// Validate reports all invalid settings.
func (c *Config) Validate() error { return config.CheckRanges(c) }
