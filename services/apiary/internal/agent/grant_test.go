package agent

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// startRelay returns a runner's client of a relay that responds with handler, or that allows everything if it is nil.
func startRelay(t *testing.T, handler http.HandlerFunc) *sdk.Client {
	t.Helper()
	if handler == nil {
		handler = func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "{}") }
	}
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	relay := sdk.New(sdk.Config{URL: server.URL, Token: api.TokenPrefix + "runner"})
	t.Cleanup(relay.Close)
	return relay
}

func TestPush_IsSentOnlyIfTheRelayAllowsIt(t *testing.T) {
	t.Parallel()
	for status, want := range map[int][]string{
		http.StatusOK:        {"ask", "push", "audit"},
		http.StatusForbidden: {"ask"},
		http.StatusNotFound:  {"ask"}, // the previous release
	} {
		var calls []string
		p, _ := startProxy(t, startGitHost(t, func(w http.ResponseWriter, _ *http.Request) {
			calls = append(calls, "push")
			w.Header().Set("Content-Type", resultType(receivePack))
			io.WriteString(w, packet("unpack ok\n")+packet("ok refs/heads/"+testBranch+"\n")+flushPacket)
		}))
		var use api.RemoteUse
		p.host.relay = startRelay(t, func(w http.ResponseWriter, r *http.Request) {
			json.NewDecoder(r.Body).Decode(&use)
			calls = append(calls, map[bool]string{false: "ask", true: "audit"}[use.Push.Accepted])
			w.WriteHeader(status)
			io.WriteString(w, "{}")
		})
		toRemote(p, "POST "+shopPath+receivePack, packet(testCommand)+"0000PACK")
		require.Equal(t, want, calls)
		require.Equal(t, api.RemotePush{
			Repository: "https://example.com/acme/shop", Branch: testBranch, Commit: testCommit,
			Accepted: status == http.StatusOK,
		}, *use.Push)
		require.Len(t, p.work.snapshot().Tools, 1)
	}
}

func TestExplainLostRemotes_SaysHowToRenewAGrant(t *testing.T) {
	t.Parallel()
	widened := testChannel[:channelDigits] + otherChannel[channelDigits:]
	cfg := startGitHost(t, http.NotFound)
	h, err := newHost(cfg, nil)
	require.NoError(t, err)
	require.Empty(t, h.remotesOf(&api.Turn{Fingerprint: widened}))
	require.Equal(t, widenedNote, h.explainLostRemotes(&api.Turn{Fingerprint: widened}))
	require.Empty(t, h.remotesOf(&api.Turn{WithheldFingerprint: testChannel}))
	require.Equal(t, withheldNote, h.explainLostRemotes(&api.Turn{WithheldFingerprint: testChannel}))
	require.Empty(t, h.explainLostRemotes(&api.Turn{Fingerprint: testChannel}))
	require.Empty(t, h.explainLostRemotes(&api.Turn{}))
}
