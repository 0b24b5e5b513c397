package search

import (
	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/boot/database"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:     "search",
		Summary:  "Serves queries, full-text search and access checks.",
		Config:   cfg,
		Database: boot.Database{Role: Role, ReadOnly: true},
		New: func(env *boot.Env) (lifecycle.Service, error) {
			cfg.Shared = env.Shared
			return New(*cfg, Deps{
				DB: database.Pool(env), Bus: env.Bus, Log: env.Log, Meter: env.Meter,
			})
		},
	}
}
