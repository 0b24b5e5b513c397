// Package workflow is the service for workflow automation. It currently serves only health checks.
package workflow

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Role is the service's database role.
const Role = "apiary_workflow"

// Config holds the workflow.* settings.
type Config struct{}

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:     "workflow",
		Summary:  "The Apiary service for workflow automation.",
		Config:   cfg,
		Database: boot.Database{Role: Role},
		Peers:    []string{"ingest", "search"},
		New: func(*boot.Env) (lifecycle.Service, error) {
			return lifecycle.Task(func(context.Context) error { return nil }), nil
		},
	}
}
