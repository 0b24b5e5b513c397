package audit

import (
	"github.com/apiary-relay/apiary/pkg/boot"
	"github.com/apiary-relay/apiary/pkg/boot/database"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/rpc"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Role is the service's database role.
const Role = "apiary_audit"

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:     "audit",
		Summary:  "Maintains a tamper-evident audit log for each community.",
		Config:   cfg,
		Database: boot.Database{Role: Role},
		Peers:    []string{"search"},
		Callers:  rpc.Callers{"gateway": {auditv1.AuditService_RecordAccess_FullMethodName}},
		New: func(env *boot.Env) (lifecycle.Service, error) {
			return New(*cfg, Deps{
				DB: database.Pool(env), Search: searchv1.NewSearchServiceClient(env.Peers["search"]),
				Log: env.Log, Meter: env.Meter,
			})
		},
	}
}
