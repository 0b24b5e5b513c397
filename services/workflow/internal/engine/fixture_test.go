package engine

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
)

func TestMain(m *testing.M) { pgtest.Reuse{M: m}.Run() }

const testRunLimit = 2

var owner = nostrtest.PubKey("owner")

// fixture drives an engine one transition at a time, without starting River. It also acts as
// ingest.
type fixture struct {
	ingestv1.RelayServiceClient // only the methods below are implemented
	*testing.T
	*Engine
	admin *pgxpool.Pool
	// messages records every chat message submitted, and verdict is the response to each.
	messages []*ingestv1.RelayDraft
	verdict  fault.Reason
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{T: t, admin: pgtest.New(t)}
	f.Engine = f.newReplica()
	return f
}

func (f *fixture) newReplica() *Engine {
	cfg := f.admin.Config()
	cfg.ConnConfig.RuntimeParams["role"] = "apiary_workflow"
	db, err := pgxpool.NewWithConfig(f.Context(), cfg)
	require.NoError(f, err)
	f.Cleanup(db.Close)
	log := slog.New(slog.DiscardHandler)
	notifier, err := notify.New(notify.Config{}, notify.Deps{DB: db, Log: log, Meter: noop.Meter{}})
	require.NoError(f, err)
	e, err := New(Config{MaxConcurrentRuns: testRunLimit, RunRetention: time.Hour, WebhookAllow: []string{"127.0.0.1"}},
		Deps{
			DB: db, Relay: f, Budget: budget.New(nil), Notify: notifier, Log: log, Meter: noop.Meter{},
			Yields: func() bool { return false },
		})
	require.NoError(f, err)
	return e
}

func (f *fixture) PublishAsRelay(
	_ context.Context, req *ingestv1.PublishAsRelayRequest, _ ...grpc.CallOption,
) (*ingestv1.PublishAsRelayResponse, error) {
	resp := &ingestv1.PublishAsRelayResponse{}
	for _, d := range req.GetDrafts() {
		result := &ingestv1.RelayResult{}
		if nostr.Kind(d.GetKind()) == nostr.KindChat {
			f.messages, result.Reason = append(f.messages, d), f.verdict
		}
		resp.Results = append(resp.Results, result)
	}
	return resp, nil
}

// SealWorkflowSecret and OpenWorkflowSecrets act like an ingest without an escrow secret.
func (f *fixture) SealWorkflowSecret(
	_ context.Context, req *ingestv1.SealWorkflowSecretRequest, _ ...grpc.CallOption,
) (*ingestv1.SealWorkflowSecretResponse, error) {
	return &ingestv1.SealWorkflowSecretResponse{Value: req.GetSecret().GetValue()}, nil
}

func (f *fixture) OpenWorkflowSecrets(
	_ context.Context, req *ingestv1.OpenWorkflowSecretsRequest, _ ...grpc.CallOption,
) (*ingestv1.OpenWorkflowSecretsResponse, error) {
	return &ingestv1.OpenWorkflowSecretsResponse{Secrets: req.GetSecrets()}, nil
}

func (f *fixture) pruneAt(now time.Time) {
	f.Helper()
	more, err := f.Prune(f.Context(), f.log, clock.Assume(now))
	require.NoError(f, err)
	require.False(f, more)
}

func (f *fixture) exec(query string, args ...any) {
	f.Helper()
	_, err := f.admin.Exec(f.Context(), query, args...)
	require.NoError(f, err)
}

func column[T any](f *fixture, query string, args ...any) []T {
	f.Helper()
	rows, _ := f.admin.Query(f.Context(), query, args...)
	values, err := pgx.CollectRows(rows, pgx.RowTo[T])
	require.NoError(f, err)
	return values
}

// create stores a workflow in a new community and returns a request that triggers it.
func (f *fixture) create(trigger, steps string) Hook {
	f.Helper()
	id := uuid.New()
	version := sha256.Sum256(id[:])
	return Hook{Workflow: id, Community: column[tenant.ID](f, `
WITH c AS (INSERT INTO ingest.communities (access, outgoing_webhooks) VALUES ('open', true) RETURNING id),
ch AS (INSERT INTO ingest.channels (community_id, h, created_by) SELECT id, 'ops', $2 FROM c RETURNING *),
m AS (INSERT INTO ingest.channel_members SELECT community_id, id, $2, 'owner' FROM ch),
e AS (INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, kind, size, in_thread,
    imported, id, pubkey, body) SELECT id, 0, 0, 0, 0, now(), 30620, 0, false, false, $3, $2, '' FROM c),
v AS (INSERT INTO workflow.versions VALUES ($1, $3, $4))
INSERT INTO workflow.definitions (key, id, community_id, channel_id, owner, version, trigger_type, secret_hash)
SELECT $1, $1, community_id, id, $2, $3, 'message_posted', sha256('') FROM ch RETURNING community_id`,
		id, owner[:], version[:], "name: x\ntrigger: {"+trigger+"}\nsteps: ["+steps+"]")[0]}
}

func (f *fixture) trigger(hook Hook) uuid.UUID {
	f.Helper()
	id, err := f.StartHook(f.Context(), hook)
	require.NoError(f, err)
	return id
}

func (f *fixture) get(id uuid.UUID) *run {
	f.Helper()
	r, err := f.load(f.Context(), id)
	require.NoError(f, err)
	return r
}

// step performs the run's next job, which must be in the queue.
func (f *fixture) step(id uuid.UUID) (time.Duration, error) {
	f.Helper()
	job := advanceArgs{id, f.get(id).revision}
	require.Len(f, column[int64](f, `SELECT id FROM workflow.river_job WHERE args = $1`, job), 1)
	return f.advance(f.Context(), job, 1)
}

// finish advances a run until it ends or has to wait.
func (f *fixture) finish(id uuid.UUID) *run {
	f.Helper()
	for {
		wait, err := f.step(id)
		require.NoError(f, err)
		if r := f.get(id); wait > 0 || r.status.Ended() {
			return r
		}
	}
}
