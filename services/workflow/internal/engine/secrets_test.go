package engine

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

const secretValue = "hunter2"

func (f *fixture) open(hook Hook, user nostr.PubKey) *History {
	f.Helper()
	h, err := f.OpenHistory(f.Context(), hook.Community, hook.Workflow, user)
	require.NoError(f, err)
	return h
}

// join adds a user to the workflow's channel.
func (f *fixture) join(hook Hook, role string) nostr.PubKey {
	key := nostrtest.PubKey(role)
	f.exec(`
INSERT INTO ingest.channel_members SELECT community_id, id, $2, $3 FROM ingest.channels WHERE community_id = $1`,
		hook.Community, key[:], role)
	return key
}

// receiver returns a server's URL and the Authorization headers that it has received.
func (f *fixture) receiver(respond http.HandlerFunc) (string, chan string) {
	received := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		received <- r.Header.Get("Authorization")
		respond(w, r)
	}))
	f.Cleanup(server.Close)
	return server.URL, received
}

func accept(http.ResponseWriter, *http.Request) {}

// createWithSecret stores a workflow that sends a secret for origin to url.
func (f *fixture) createWithSecret(url, origin string) Hook {
	f.Helper()
	hook := f.create(onWebhook,
		"{id: a, action: call_webhook, url: '"+url+"', headers: {Authorization: '{{secrets.KEY}}'}}")
	secret := api.SecretValue{Origin: origin, Value: secretValue}
	require.NoError(f, f.open(hook, owner).SetSecret(f.Context(), "KEY", secret))
	return hook
}

func TestSecret_IsNotStoredWhenReflected(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	encoded := base64.StdEncoding.EncodeToString([]byte(secretValue))
	for name, respond := range map[string]http.HandlerFunc{
		"in the body": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, secretValue, encoded) },
		"in a malformed response": func(w http.ResponseWriter, _ *http.Request) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				fmt.Fprint(conn, secretValue+"\r\n\r\n")
				conn.Close()
			}
		},
	} {
		url, received := f.receiver(respond)
		id := f.trigger(f.createWithSecret(url+"/deploy", url))
		require.True(t, f.finish(id).status.Ended(), name)
		require.Equal(t, secretValue, <-received, name)
		stored := column[string](f, `SELECT r::text FROM workflow.runs r WHERE id = $1`, id)[0]
		require.NotContains(t, stored, secretValue, name)
		require.NotContains(t, stored, encoded, name)
	}
}

func TestSecret_IsNotSentToOtherOrigin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	url, received := f.receiver(accept)
	r := f.finish(f.trigger(f.createWithSecret(url, "https://api.example.com")))
	require.Equal(t, "secret_origin", r.Failure.Code)
	require.Empty(t, received)
}

func TestSecret_FailsStepOnceDeleted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	url, received := f.receiver(accept)
	hook := f.createWithSecret(url, url)
	require.NoError(t, f.open(hook, owner).DeleteSecret(t.Context(), "KEY"))
	require.Equal(t, "secret_missing", f.finish(f.trigger(hook)).Failure.Code)
	require.Empty(t, received)
}

func TestSecret_BelongsToWorkflowOwner(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.createWithSecret("https://a.test", "https://a.test")
	admin := f.open(hook, f.join(hook, "admin"))
	err := admin.SetSecret(t.Context(), "KEY", api.SecretValue{Origin: "https://b.test", Value: "x"})
	require.Equal(t, fault.Restricted, fault.ReasonOf(err))
	require.Equal(t, fault.Restricted, fault.ReasonOf(admin.DeleteSecret(t.Context(), "KEY")))
	state, err := admin.State(t.Context())
	require.NoError(t, err)
	require.Empty(t, state.Secrets)
}

func TestSetSecret_RejectsBadInput(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	h := f.open(f.create(onWebhook, postStep), owner)
	for _, tc := range []struct{ name, origin, value string }{
		{"a b", "https://a.test", "x"},
		{"KEY", "a.test", "x"},
		{"KEY", "https://a.test/v1", "x"},
		{"KEY", "https://a.test", ""},
	} {
		err := h.SetSecret(t.Context(), tc.name, api.SecretValue{Origin: tc.origin, Value: tc.value})
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), tc)
	}
}

func TestSetSecret_LimitsCount(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	h := f.open(f.create(onWebhook, postStep), owner)
	secret := api.SecretValue{Origin: "https://a.test", Value: "x"}
	for i := range workflow.MaxSecrets {
		require.NoError(t, h.SetSecret(t.Context(), strconv.Itoa(i), secret))
	}
	require.ErrorContains(t, h.SetSecret(t.Context(), "more", secret), "at most 32 secrets")
	require.NoError(t, h.SetSecret(t.Context(), "0", secret), "replacing one is allowed")
}

func TestSecret_IsDeletedWithChannelOrCommunity(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	inChannel := f.createWithSecret("https://a.test", "https://a.test")
	inCommunity := f.createWithSecret("https://a.test", "https://a.test")
	f.exec(`DELETE FROM ingest.channels WHERE community_id = $1`, inChannel.Community)
	f.pruneAt(time.Now())
	require.Len(t, column[string](f, `SELECT name FROM workflow.secrets`), 1)
	_, err := f.Purge(t.Context(), commitlog.Purge{Community: inCommunity.Community})
	require.NoError(t, err)
	require.Empty(t, column[string](f, `SELECT name FROM workflow.secrets`))
}

func TestCallWebhook_StopsStartedRunWhenCommunityForbidsIt(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	url, received := f.receiver(accept)
	id := f.trigger(f.create(onWebhook, "{id: a, action: call_webhook, url: '"+url+"'}"))
	f.exec(`UPDATE ingest.communities SET outgoing_webhooks = DEFAULT`)
	require.Equal(t, errNoWebhooks, f.finish(id).Failure)
	require.Empty(t, received)
}

func TestSuspend_StopsRunsAndTriggers(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, postStep)
	started := f.trigger(hook)
	admin := f.open(hook, f.join(hook, "admin"))
	require.NoError(t, admin.Suspend(t.Context(), true))
	require.Equal(t, errSuspended, f.finish(started).Failure)
	require.Empty(t, f.messages)
	_, err := f.StartHook(t.Context(), hook)
	require.ErrorIs(t, err, ErrNotFound)

	require.NoError(t, admin.Suspend(t.Context(), false))
	require.Equal(t, api.StatusCompleted, f.finish(f.trigger(hook)).status)
}

func TestSuspend_RequiresChannelAdmin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, postStep)
	f.exec(`UPDATE ingest.channel_members SET role = 'member'`)
	require.Equal(t, fault.Restricted, fault.ReasonOf(f.open(hook, owner).Suspend(t.Context(), false)))
}

func TestDeleteSecret_RejectsBadNames(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	h := f.open(f.createWithSecret("https://a.test", "https://a.test"), owner)
	require.Equal(t, fault.Invalid, fault.ReasonOf(h.DeleteSecret(t.Context(), "not a name")))
	require.ErrorContains(t, h.DeleteSecret(t.Context(), "OTHER"), "secret not found")
}
