package ingest

import (
	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/boot/database"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:     "ingest",
		Summary:  "Verifies, stores and publishes events.",
		Config:   cfg,
		Database: boot.Database{Role: Role},
		New: func(env *boot.Env) (lifecycle.Service, error) {
			cfg.Shared = env.Shared
			return New(*cfg, Deps{
				DB: database.Pool(env), Bus: env.Bus, Draining: env.Draining,
				Log: env.Log, Meter: env.Meter, Tracer: env.Tracer,
			})
		},
	}
}
