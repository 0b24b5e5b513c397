package audit

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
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
		Prefers:  []string{"search"},
		Callers:  rpc.Callers{"gateway": {auditv1.AuditService_RecordAccess_FullMethodName}},
		NATS:     bus.Permissions{Subscribe: []string{subject.Committed}},
		Stats:    clusterstatus.Stats{clusterstatus.Processed: "apiary_audit_entries_total"},
		New: func(env *boot.Env) (lifecycle.Service, error) {
			cfg.describeKey(env.Status)
			database.RequireKeys(env, cfg.registerKey)
			return New(*cfg, Deps{
				DB: database.Pool(env), Search: searchv1.NewSearchServiceClient(env.Peers["search"]),
				Log: env.Log, Meter: env.Meter, Tracer: env.Tracer,
				Replicas: env.Replicas,
			})
		},
	}
}

// registerKey compares the signing key with the database, and starts a rotation if the settings ask
// for one.
func (c *Config) registerKey(ctx context.Context, conn *pgx.Conn) error {
	id, _ := KeyID(c.SigningKey.Reveal()) // New reports a malformed key
	_, err := keystate.Audit.Register(ctx, conn, id, c.PreviousKeyID)
	return err
}

// describeKey lets "apiary doctor" detect a missing signing key, or one that differs by replica.
func (c *Config) describeKey(status *clusterstatus.Reporter) {
	key, _ := c.signingKey() // New reports a malformed key
	status.Settings["audit.signing-key"] = fmt.Sprintf("sha256:%.4x", sha256.Sum256(key))
	if len(key) > 0 {
		return
	}
	status.Probes["audit-key"] = func(context.Context) ([]*clusterstatus.Finding, error) {
		return []*clusterstatus.Finding{clusterstatus.Warning(
			"audit has no signing key, so database access is enough to forge checkpoints",
			`Set --audit.signing-key to the output of "openssl rand -hex 32".`,
		)}, nil
	}
}
