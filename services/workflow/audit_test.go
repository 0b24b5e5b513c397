package workflow_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
	"github.com/apiary-relay/apiary/services/workflow/internal/engine"
	"github.com/apiary-relay/apiary/services/workflow/internal/incoming"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
	"github.com/apiary-relay/apiary/services/workflow/internal/routes"
)

// sqlCreateWorkflow stores workflow $1, owned by $2 and with an empty secret, in a new community.
const sqlCreateWorkflow = `
WITH c AS (INSERT INTO ingest.communities (access) VALUES ('open') RETURNING id),
ch AS (INSERT INTO ingest.channels (community_id, h, created_by) SELECT id, 'ops', $2 FROM c RETURNING *),
a AS (INSERT INTO ingest.community_members SELECT id, $2, 'owner' FROM c),
m AS (INSERT INTO ingest.channel_members SELECT community_id, id, $2, 'owner' FROM ch),
e AS (INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, kind, size, in_thread,
    imported, id, pubkey, body) SELECT id, 0, 0, 0, 0, now(), 30620, 0, false, false, sha256('v1'), $2, '' FROM c),
v AS (INSERT INTO workflow.versions
    VALUES ($1, sha256('v1'), '{name: x, trigger: {on: webhook}, steps: [{id: a, action: delay, duration: 1}]}'))
INSERT INTO workflow.definitions (key, id, community_id, channel_id, owner, version, trigger_type, secret_hash)
SELECT $1, $1, community_id, id, $2, sha256('v1'), 'webhook', sha256('') FROM ch RETURNING community_id`

// The rows run in order and build on each other.
func TestAudit_CoversEveryWorkflowRoute(t *testing.T) {
	db, log := pgtest.New(t), slog.New(slog.NewTextHandler(t.Output(), nil))
	id, owner := uuid.New().String(), httpapi.Caller{PubKey: nostrtest.PubKey("owner")}
	require.NoError(t, db.QueryRow(t.Context(), sqlCreateWorkflow, id, owner.PubKey[:]).Scan(&owner.Community))
	notifier, err := notify.New(notify.Config{}, notify.Deps{DB: db, Log: log, Meter: noop.Meter{}})
	require.NoError(t, err)
	e, err := engine.New(engine.Config{MaxConcurrentRuns: 1},
		engine.Deps{
			Relay: plainIngest{},
			DB:    db, Budget: budget.New(nil), Notify: notifier, Log: log, Meter: noop.Meter{},
		})
	require.NoError(t, err)
	webhooks, err := incoming.New(db, nil, budget.New(nil), noop.Meter{})
	require.NoError(t, err)
	handler, err := routes.New(e, webhooks, notifier, log, nil)
	require.NoError(t, err)
	caller, err := json.Marshal(owner)
	require.NoError(t, err)

	var run struct {
		ID      string `json:"run_id"`
		Webhook string `json:"id"`
	}
	covered, batchID := map[string]bool{}, int64(0)
	for _, tt := range []struct{ pattern, action string }{
		{"POST /hooks/{id}", "workflow.triggered"},
		{"POST /workflows/{id}/runs/{run}/cancel", "workflow_run.canceled"},
		{"POST /workflows/{id}/disable", "workflow.disabled"},
		{"POST /workflows/{id}/enable", "workflow.enabled"},
		{"PUT /workflows/{id}/secrets/{name}", "workflow.secret_set"},
		{"DELETE /workflows/{id}/secrets/{name}", "workflow.secret_deleted"},
		{"POST /api/webhooks", "webhook.created"},
		{"POST /api/webhooks/{id}/secret", "webhook.rotated"},
		{"DELETE /api/webhooks/{id}", "webhook.revoked"},
	} {
		values := strings.NewReplacer("webhooks/{id}", "webhooks/"+run.Webhook,
			"{id}", id, "{run}", run.ID, "{name}", "TOKEN")
		method, path, _ := strings.Cut(values.Replace(tt.pattern), " ")
		body := map[string]string{
			api.TriggerWorkflow.Pattern:     `{"value":"hunter2"}`,
			api.SetSecret.Route.Pattern:     `{"origin":"https://a.test","value":"hunter2"}`,
			api.CreateWebhook.Route.Pattern: `{"channel":"ops","name":"Alerts"}`,
		}[tt.pattern]
		r := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body))
		r.Header.Set("Apiary-Caller", string(caller))
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		require.Equal(t, 2, w.Code/100, "%s: %s", tt.pattern, w.Body)
		require.NoError(t, json.Unmarshal(w.Body.Bytes(), &run))

		var data []byte
		err := db.QueryRow(t.Context(),
			`SELECT id, records FROM commitlog.audit_records WHERE id > $1 ORDER BY id`, batchID).Scan(&batchID, &data)
		require.NoError(t, err, "%s wrote no audit record", tt.pattern)
		require.NotContains(t, string(data)+w.Body.String(), "hunter2", tt.pattern)
		var batch busv1.AuditBatch
		require.NoError(t, proto.Unmarshal(data, &batch))
		require.Equal(t, tt.action, batch.GetRecords()[0].GetAction(), tt.pattern)
		covered[tt.pattern] = true
	}
	// These need ingest. The end-to-end tests check their records.
	covered["POST /webhooks/{id}"] = true
	covered["POST /webhooks/{id}/{secret}"] = true
	covered["POST /webhooks/{id}/hooks/{secret}"] = true
	// A user's own notification state is private, as their read positions are.
	for _, pattern := range []string{
		"POST /api/notifications/preferences", "POST /api/notifications/devices", "DELETE /api/notifications/devices/{id}",
		"PUT /api/notifications/email", "POST /api/notifications/email/verify", "DELETE /api/notifications/email",
		"POST /api/notifications/activity", "POST /unsubscribe/{token}",
	} {
		covered[pattern] = true
	}
	for _, route := range apitest.Mutations(api.Workflow) {
		require.True(t, covered[route.Pattern], "%s needs an audit action and a row in this test", route.Pattern)
	}
}

// plainIngest has no escrow secret, and so returns workflows' secrets unchanged.
type plainIngest struct{ ingestv1.RelayServiceClient }

func (plainIngest) SealWorkflowSecret(
	_ context.Context, req *ingestv1.SealWorkflowSecretRequest, _ ...grpc.CallOption,
) (*ingestv1.SealWorkflowSecretResponse, error) {
	return &ingestv1.SealWorkflowSecretResponse{Value: req.GetSecret().GetValue()}, nil
}

func (plainIngest) OpenWorkflowSecrets(
	_ context.Context, req *ingestv1.OpenWorkflowSecretsRequest, _ ...grpc.CallOption,
) (*ingestv1.OpenWorkflowSecretsResponse, error) {
	return &ingestv1.OpenWorkflowSecretsResponse{Secrets: req.GetSecrets()}, nil
}
