// Package audit is the service for tamper-evident audit logs. It currently serves only health
// checks.
package audit

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Role is the service's database role.
const Role = "apiary_audit"

// Config holds the audit.* settings.
type Config struct{}

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:     "audit",
		Summary:  "The Apiary service for tamper-evident audit logs.",
		Config:   cfg,
		Database: boot.Database{Role: Role},
		Peers:    []string{"ingest", "search"},
		New: func(*boot.Env) (lifecycle.Service, error) {
			return lifecycle.Task(func(context.Context) error { return nil }), nil
		},
	}
}
