package engine

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/pkg/workflow"
)

// hookServer stands in for the /hooks route of the workflow that target refers to.
func (f *fixture) hookServer(target *Hook) (callStep string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hook := *target
		hook.Chain = r.Header.Get(workflow.ChainHeader)
		if _, err := f.StartHook(r.Context(), hook); err != nil {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	f.Cleanup(server.Close)
	return "{id: a, action: call_webhook, url: '" + server.URL + "'}"
}

// finishAll advances runs until none is left or 10 have ended, and returns their number.
func (f *fixture) finishAll() (n int) {
	for ; n < 10; n++ {
		running := column[uuid.UUID](f, `SELECT id FROM workflow.runs WHERE status = 'running'`)
		if len(running) == 0 {
			break
		}
		f.finish(running[0])
	}
	return n
}

func TestStartHook_RefusesWorkflowThatCallsItself(t *testing.T) {
	f := newFixture(t)
	var self Hook
	self = f.create(onWebhook, f.hookServer(&self))
	f.trigger(self)
	require.Equal(t, 1, f.finishAll())
}

func TestStartHook_LimitsChainAcrossCommunities(t *testing.T) {
	f := newFixture(t)
	var ping, pong Hook
	ping = f.create(onWebhook, f.hookServer(&pong))
	pong = f.create(onWebhook, f.hookServer(&ping))
	f.trigger(ping)
	require.Equal(t, maxDepth, f.finishAll())
}

func TestMaintenance_DeletesIncomingWebhookRows(t *testing.T) {
	f := newFixture(t)
	const step = "{id: a, action: delay, duration: 1}"
	kept := f.create(onWebhook, step).Community
	purged := f.create(onWebhook, step).Community
	f.exec(`
WITH w AS (
    INSERT INTO workflow.webhooks (id, community_id, channel_id, name, creator, secret_hash)
    SELECT gen_random_uuid(), community_id, channel, '', '', '' FROM ingest.channels, unnest(ARRAY[id, -1]) AS channel
    RETURNING id
), k AS (SELECT id, int4send(h) AS key, now() + h * interval '1 hour' AS at FROM w, unnest(ARRAY[-1, 1]) AS h),
t AS (INSERT INTO workflow.webhook_threads SELECT id, key, '', false, at FROM k)
INSERT INTO workflow.webhook_deliveries SELECT id, key, id, 0, true, at FROM k`)

	require.NoError(t, f.prune(t.Context(), time.Now()))
	_, err := f.Purge(t.Context(), commitlog.Purge{Community: tenant.ID(purged)})
	require.NoError(t, err)
	require.Equal(t, []int64{kept}, column[int64](f, `SELECT community_id FROM workflow.webhooks`))
	for _, table := range []string{"webhook_threads", "webhook_deliveries"} {
		require.Equal(t, []bool{true}, column[bool](f, `SELECT expires_at > now() FROM workflow.`+table), table)
	}
}
