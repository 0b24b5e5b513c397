package engine

import (
	"net"
	"net/http"
	"net/url"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func (f *fixture) statuses(hook Hook, user nostr.PubKey) []api.WorkflowStatus {
	f.Helper()
	query := api.WorkflowStatusQuery{IDs: []string{hook.Workflow.String(), hook.Workflow.String()}}
	list, err := f.ListStatuses(f.Context(), httpapi.Caller{Community: hook.Community, PubKey: user}, query)
	require.NoError(f, err)
	return list.Statuses
}

func TestListStatuses_SaysWhatStopsAWorkflow(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for change, want := range map[string]api.WorkflowStatus{
		`UPDATE workflow.definitions SET needs_admin = true`: {NextRunAt: 4e9},
		`UPDATE workflow.definitions SET suspended = true`:   {Disabled: true},
		`UPDATE workflow.definitions SET made_by = 'gone'`:   {Revoked: true},
		`UPDATE ingest.channels SET archived_at = now()`:     {OwnerLacksAccess: true},
		`WITH m AS (UPDATE ingest.channel_members SET role = 'member' WHERE community_id = $1)
UPDATE workflow.definitions SET needs_admin = true`: {OwnerLacksAccess: true},
	} {
		hook := f.create(onWebhook, postStep)
		f.exec(`UPDATE workflow.definitions SET next_fire_at = to_timestamp(4e9)`)
		f.exec(change+` WHERE community_id = $1`, hook.Community)
		want.ID = hook.Workflow
		want.Channel = "ops"
		require.Equal(t, []api.WorkflowStatus{want}, f.statuses(hook, owner), change)
	}
}

func TestListStatuses_OmitsHiddenWorkflows(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, postStep)
	other := f.create(onWebhook, postStep)
	f.exec(`UPDATE ingest.channels SET visibility = 'private'`)
	require.Len(t, f.statuses(hook, owner), 1)
	require.Empty(t, f.statuses(hook, nostrtest.PubKey("outsider")))
	require.Empty(t, f.statuses(Hook{Community: other.Community, Workflow: hook.Workflow}, owner))
}

func TestRun_NamesItsMessageAfterItHasEnded(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, postStep)
	id := f.trigger(hook)
	f.exec(`UPDATE workflow.runs SET trigger = trigger::jsonb || '{"message_id": "ab12", "text": "private"}'`)
	require.Equal(t, api.StatusCompleted, f.finish(id).status)
	run, err := f.open(hook, owner).Run(t.Context(), id)
	require.NoError(t, err)
	require.Equal(t, "ab12", run.MessageID)
	require.Empty(t, f.get(id).trigger.Text)
}

func TestSecret_FailureNamesTheClassOfItsCause(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hangUp := func(linger int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_ = conn.(*net.TCPConn).SetLinger(linger)
				conn.Close()
			}
		}
	}
	for want, respond := range map[string]http.HandlerFunc{
		"connection reset by peer": hangUp(0),
		"it closed the connection": hangUp(-1),
	} {
		address, _ := f.receiver(respond)
		r := f.finish(f.trigger(f.createWithSecret(address, address)))
		require.Equal(t, "the request to the server failed: "+want, r.Failure.Message)
		address, _ = f.receiver(respond) // a receiver takes one request
		r = f.finish(f.trigger(f.create(onWebhook, "{id: a, action: call_webhook, url: '"+address+"'}")))
		require.Equal(t, "the request to the server failed: "+want, r.Failure.Message, "without a secret")
	}
	for want, cause := range map[string]error{
		"connection refused":         &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)},
		"it did not respond in time": os.ErrDeadlineExceeded,
	} {
		err := &url.Error{Op: "Post", URL: "https://a.test/" + secretValue, Err: cause}
		require.Equal(t, "the request to the server failed: "+want, webhookFailure(err).Message)
	}
}
