package ingest

import (
	"context"
	"maps"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/declaration"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/diagnose"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:     "ingest",
		Summary:  "Verifies, stores and publishes events.",
		Config:   cfg,
		Database: boot.Database{Role: Role},
		Prefers:  []string{"nats"},
		Callers: rpc.Callers{
			"gateway": {
				ingestv1.IngestService_ServiceDesc.ServiceName,
				ingestv1.AgentService_ServiceDesc.ServiceName,
				ingestv1.HuddleService_ServiceDesc.ServiceName,
				ingestv1.OverlayService_ServiceDesc.ServiceName,
				ingestv1.PresenceService_ServiceDesc.ServiceName,
				ingestv1.ReadService_ServiceDesc.ServiceName,
				ingestv1.TokenService_ServiceDesc.ServiceName,
			},
			"workflow": {
				ingestv1.IdentityService_ClaimByEmail_FullMethodName,
				ingestv1.RelayService_AnnounceNotifications_FullMethodName,
				ingestv1.RelayService_PublishAsRelay_FullMethodName,
				ingestv1.RelayService_ResolveMentions_FullMethodName,
				ingestv1.RelayService_TranslateSlackIDs_FullMethodName,
				ingestv1.RelayService_SealWorkflowSecret_FullMethodName,
				ingestv1.RelayService_OpenWorkflowSecrets_FullMethodName,
			},
			"media": {
				ingestv1.AgentService_Attest_FullMethodName,
				ingestv1.RelayService_PublishRepositoryState_FullMethodName,
			},
			serviceauth.Operator: {
				rpc.HTTP,
				ingestv1.ImportService_ServiceDesc.ServiceName,
				importerv1.StateService_ServiceDesc.ServiceName,
			},
		},
		NATS: bus.Permissions{
			Publish: []string{
				subject.AllLogs, subject.AllEphemeral, subject.AllControl, subject.Committed, subject.AllStatusRequests,
				subject.AllHuddleRosters, subject.Presence, subject.Demand,
			},
			Subscribe: []string{subject.AllStatusReplies},
			Buckets:   []string{subject.BucketPresence},
		},
		Stats: clusterstatus.Stats{
			clusterstatus.Processed: "apiary_ingest_events_total",
			clusterstatus.Backlog:   "apiary_ingest_unannounced_commits",
		},
		New: func(env *boot.Env) (lifecycle.Service, error) {
			cfg.Shared = env.Shared
			s, err := New(*cfg, Deps{
				DB: database.Pool(env), Writable: database.Writable(env), Bus: env.Bus, Draining: env.Draining,
				Status: env.Status, Log: env.Log, Meter: env.Meter, Tracer: env.Tracer,
				Replicas: env.Replicas, Demand: env.Demand, KeysCurrent: database.KeysCurrent(env),
			})
			if err != nil {
				return nil, err
			}
			database.RequireKeys(env, func(ctx context.Context, conn *pgx.Conn) error {
				retired := env.Credentials.RetiredKeys()
				if err := s.registerKeys(ctx, conn, retired); err != nil {
					return err
				}
				env.Bus.Exclude(retired)
				return nil
			})
			maps.Copy(env.Status.Probes, diagnose.Probes(database.Pool(env), env.Bus, cfg.PresenceReplicas))
			key, _ := cfg.relayKey() // New has validated it
			diagnose.AddChecklist(env.Status, database.Pool(env), env.Bus, key)
			env.Status.Probes["sign-in"] = s.oidc.Probe
			env.Status.Probes["workflow-secrets"] = s.vault().Probe
			env.Status.Probes["declaration"] = declaration.Probe(database.Pool(env))
			env.Status.Probes["quota-usage"] = s.headroom.Probe
			env.Status.Probes["outgoing"] = clusterstatus.ProbeProxies
			env.Status.Consumers = s.metrics.consumers
			return s, nil
		},
	}
}

// registerKeys compares the replica's keys with the database, and starts the rotations that its
// settings ask for. retired holds the service keys that the settings retire.
func (s *Service) registerKeys(ctx context.Context, conn *pgx.Conn, retired []string) error {
	// A replica that is going to exit must not retire a key, because that stops the running ones.
	if err := s.keyring.Check(ctx, conn, s.cfg.PreviousEscrowID, account.SecretIDs); err != nil {
		return err
	}
	if err := s.relayKeys.Register(ctx, conn); err != nil {
		return err
	}
	if err := s.keyring.Register(ctx, conn, s.cfg.PreviousEscrowID); err != nil {
		return err
	}
	return keystate.RetireServiceKeys(ctx, conn, retired)
}
