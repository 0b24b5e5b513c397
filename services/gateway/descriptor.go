package gateway

import (
	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/buildinfo"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:    "gateway",
		Summary: "Serves Nostr clients over WebSocket and HTTP.",
		Config:  cfg,
		Peers:   []string{"ingest", "fanout", "search", "audit", "workflow", "media"},
		Public:  true,
		New: func(env *boot.Env) (lifecycle.Service, error) {
			cfg.Shared = env.Shared
			return New(*cfg, Deps{
				Ingest: env.Peers["ingest"], Fanout: env.Peers["fanout"], Search: env.Peers["search"],
				Audit: env.Peers["audit"], Workflow: env.Peers["workflow"], Media: env.Peers["media"],
				Control: env.Bus, Pairing: env.Bus, Version: buildinfo.Read().Version,
				Log: env.Log, Meter: env.Meter, Tracer: env.Tracer,
			})
		},
	}
}
