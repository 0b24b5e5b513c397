package rpc

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/pkg/testkit/certtest"
)

func authDeps(t *testing.T, cfg serviceauth.Config, service string) Deps {
	t.Helper()
	credentials, err := serviceauth.New(cfg)
	require.NoError(t, err)
	return Deps{Credentials: credentials, Service: service}
}

// startMedia starts a server named media whose HTTP handler is open to the gateway.
func startMedia(t *testing.T, cfg serviceauth.Config) (addr string) {
	t.Helper()
	opts := ServerOptions{Deps: authDeps(t, cfg, "media"), Callers: Callers{"gateway": {HTTP}}}
	return tcpAddr(t, startHTTP(t, "127.0.0.1:0", opts, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "served"+r.Header.Get(tokenHeader))
	}))
}

func getAs(t *testing.T, cfg serviceauth.Config, addr string) string {
	t.Helper()
	p := newPeers(t, authDeps(t, cfg, "media"), addr)
	startPeers(t, p)
	require.NoError(t, p.Await(t.Context(), 1))
	require.NoError(t, p.Check(t.Context()))
	body, err := roundTrip(t.Context(), p, http.MethodGet, nil)
	require.NoError(t, err)
	return body
}

func requireUnhealthy(t *testing.T, deps Deps, addr, cause string) {
	t.Helper()
	p := newPeers(t, deps, addr)
	startPeers(t, p)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.ErrorContains(c, p.Check(t.Context()), cause)
	}, 30*time.Second, 10*time.Millisecond)
	require.Empty(t, p.Live())
}

func TestServer_AuthenticatesHTTP(t *testing.T) {
	ring := serviceauth.NewKeyring("gateway", "workflow")
	addr := startMedia(t, ring.Config("media"))
	require.Equal(t, "served", getAs(t, ring.Config("gateway"), addr))
	require.Contains(t, getAs(t, ring.Config("workflow"), addr), "workflow is not allowed")
	body, err := roundTrip(t.Context(), uncheckedPeers(t, addr), http.MethodGet, nil)
	require.NoError(t, err)
	require.Contains(t, body, "internal port")
}

func TestPeers_CheckNamesCause(t *testing.T) {
	cfg := serviceauth.NewKeyring("gateway").Config("gateway")
	addr := startMedia(t, cfg)
	requireUnhealthy(t, Deps{}, "127.0.0.1:1", "connection refused")
	requireUnhealthy(t, Deps{}, addr, "no service token")
	requireUnhealthy(t, authDeps(t, cfg, "audit"), addr, "belongs to media, not audit")
	unknown := serviceauth.NewKeyring("gateway").Config("gateway")
	requireUnhealthy(t, authDeps(t, unknown, "media"), addr, "not in --auth.trusted-keys of media")
}

func TestServer_TLS(t *testing.T) {
	const name = "media" + serviceauth.Domain
	dir := t.TempDir()
	cert, key := certtest.Write(t, dir, name)
	plain := serviceauth.NewKeyring("gateway").Config("gateway")
	noCert := plain
	noCert.TLSCA = cert
	cfg := noCert
	cfg.TLSCert, cfg.TLSKey = cert, key
	require.Equal(t, "served", getAs(t, noCert, startMedia(t, cfg)))

	cfg.MutualTLS = true
	addr := startMedia(t, cfg)
	require.Equal(t, "served", getAs(t, cfg, addr))
	requireUnhealthy(t, authDeps(t, plain, "media"), addr, "Unavailable")
	requireUnhealthy(t, authDeps(t, noCert, "media"), addr, "certificate required")
	requireUnhealthy(t, authDeps(t, cfg, "audit"), addr, "not audit.apiary.internal")
	otherCA := cfg
	otherCA.TLSCA, _ = certtest.Write(t, t.TempDir(), name)
	requireUnhealthy(t, authDeps(t, otherCA, "media"), addr, "unknown authority")

	certtest.Write(t, dir, name)
	require.Equal(t, "served", getAs(t, cfg, addr), "the server must reload its certificate and CA")
}

func TestAuthorize_LogsOperatorCalls(t *testing.T) {
	var out strings.Builder
	deps := authDeps(t, serviceauth.NewKeyring(serviceauth.Operator).Config(serviceauth.Operator), "ingest")
	s := &Server{opts: ServerOptions{Deps: deps, Callers: Callers{serviceauth.Operator: {"pkg.Service"}}}}
	s.opts.Log = slog.New(slog.NewTextHandler(&out, nil))
	caller, err := s.authorize(t.Context(), deps.Credentials.Token("ingest"), "/pkg.Service/Method", "")
	require.NoError(t, err)
	require.Equal(t, serviceauth.Operator, caller)
	require.Contains(t, out.String(), `msg="operator call" method=/pkg.Service/Method`)
}
