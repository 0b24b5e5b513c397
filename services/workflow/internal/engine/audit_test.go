package engine

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

func (f *fixture) auditActions() (actions []string) {
	f.Helper()
	for _, data := range column[[]byte](f, `SELECT records FROM commitlog.audit_records ORDER BY id`) {
		var batch busv1.AuditBatch
		require.NoError(f, proto.Unmarshal(data, &batch))
		for _, record := range batch.GetRecords() {
			actions = append(actions, record.GetAction())
		}
	}
	return actions
}

func TestAudit_RecordsRunOutcomes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.finish(f.trigger(f.create(onWebhook, postStep)))
	f.finish(f.trigger(f.create(onWebhook, "{id: a, action: call_webhook, url: 'http://127.0.0.2'}")))
	require.Equal(t, []string{
		"workflow.triggered", "workflow_run.completed",
		"workflow.triggered", "workflow_run.webhook_called", "workflow_run.failed",
	}, f.auditActions())
}

func TestAudit_RecordsWebhookOfCanceledRun(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	runs := make(chan *run, 1)
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		r := <-runs
		r.end(api.StatusCanceled, errDeleted)
		if err := f.save(t.Context(), r); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	id := f.trigger(f.create(onWebhook, "{id: a, action: call_webhook, url: '"+server.URL+"'}"))
	runs <- f.get(id)
	_, err := f.step(id)
	require.ErrorIs(t, err, errStale)
	require.Equal(t, []string{"workflow.triggered", "workflow_run.webhook_called", "workflow_run.canceled"},
		f.auditActions())
}

func TestAudit_RecordsRetriedHookOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, postStep)
	hook.IdempotencyKey = "a"
	original, replayed := f.trigger(hook), f.trigger(hook)
	require.Equal(t, original, replayed)
	require.Equal(t, []string{"workflow.triggered"}, f.auditActions())
}
