// Package media is the service for Blossom media storage. It currently serves only health checks.
package media

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Role is the service's database role.
const Role = "apiary_media"

// Config holds the media.* settings.
type Config struct{}

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:        "media",
		Summary:     "The Apiary service for Blossom media storage.",
		Config:      cfg,
		Database:    boot.Database{Role: Role},
		Peers:       []string{"ingest", "search"},
		UsesDataDir: true,
		New: func(*boot.Env) (lifecycle.Service, error) {
			return lifecycle.Task(func(context.Context) error { return nil }), nil
		},
	}
}
