package workflow

import (
	"github.com/apiary-relay/apiary/pkg/boot/stub"
	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/rpc"
)

// Role is the database role of the service.
const Role = "apiary_workflow"

// Config is what an operator decides about the service.
type Config struct {
	GRPC     rpc.ServerConfig `embed:"" prefix:"grpc."`
	Postgres postgres.Config  `embed:"" prefix:"postgres."`
}

// DefaultConfig returns the configuration of a service that was told nothing.
func DefaultConfig() Config {
	return config.MustDefault(Config{
		GRPC:     rpc.ServerConfig{Listen: config.Loopback(config.PortWorkflow)},
		Postgres: postgres.Config{Role: Role, MaxConns: 2, AppName: "apiary-workflow"},
	})
}

// New makes the service; it opens nothing before Run.
func New(cfg Config, deps stub.Deps) (lifecycle.Service, error) {
	return stub.New(cfg.Postgres, cfg.GRPC, deps)
}
