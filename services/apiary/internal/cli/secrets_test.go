package cli

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type storedSecret struct {
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Data map[string][]byte
}

// apiServer stands in for Kubernetes with the Job's Role, which allows only the creation of Secrets.
type apiServer struct {
	mu       sync.Mutex
	secrets  map[string]storedSecret
	mounted  string // the directory in which the pod sees the Secrets that exist
	failures []int  // the statuses of the next responses
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var secret storedSecret
	err := json.NewDecoder(r.Body).Decode(&secret)
	_, exists := s.secrets[secret.Metadata.Name]
	refuse := func(code int, reason string) {
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(map[string]any{"code": code, "reason": reason, "message": reason})
	}
	switch {
	case len(s.failures) > 0:
		refuse(s.failures[0], http.StatusText(s.failures[0]))
		s.failures = s.failures[1:]
	case err != nil, r.Header.Get("Authorization") != "Bearer token",
		r.Method+" "+r.URL.Path != "POST /api/v1/namespaces/team/secrets":
		refuse(http.StatusForbidden, "Forbidden")
	case exists:
		refuse(http.StatusConflict, "AlreadyExists")
	default:
		s.secrets[secret.Metadata.Name] = secret
		w.WriteHeader(http.StatusCreated)
	}
}

// startAPIServer returns the server, and a function that runs the Job and returns its output.
func startAPIServer(t *testing.T, failures ...int) (*apiServer, func() (string, error)) {
	t.Helper()
	api := &apiServer{secrets: map[string]storedSecret{}, mounted: t.TempDir(), failures: failures}
	server := httptest.NewTLSServer(api)
	t.Cleanup(server.Close)
	host, port, err := net.SplitHostPort(server.Listener.Addr().String())
	require.NoError(t, err)
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	dir := t.TempDir()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ca.crt"), authority, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "token"), []byte("token\n"), 0o600))
	job := createSecretsCmd{
		Credentials: dir, Namespace: "team", Keys: "keys", Passwords: "passwords", Release: "chat",
		Label: map[string]string{"cost-center": "42"}, Existing: api.mounted,
	}
	return api, func() (string, error) {
		var out strings.Builder
		err := job.Run(t.Context(), command.Env{Out: &out, Err: io.Discard})
		return out.String(), err
	}
}

func TestCreateSecrets_GeneratesWhatTheChartReads(t *testing.T) {
	api, run := startAPIServer(t)
	out, err := run()
	require.NoError(t, err)
	require.Equal(t, "created the Secret keys\ncreated the Secret passwords\n", out)

	keys := api.secrets["keys"].Data
	for _, caller := range apiary.Callers() {
		cfg := serviceauth.Keyring{caller: config.NewSecret(string(keys[caller+".key"]))}.Config(caller)
		cfg.TrustedKeys = strings.Split(string(keys["trusted-keys"]), ",")
		credentials, err := serviceauth.New(cfg)
		require.NoError(t, err)
		require.Equal(t, caller, credentials.Caller())
	}
	relay, err := nostr.ParseSecretKey(strings.TrimSpace(string(keys["relay-key"])))
	require.NoError(t, err)
	require.Equal(t, relay.PubKey().String(), string(keys["relay-pubkey"]))
	require.NotEmpty(t, keys["audit-key"])
	require.NotEmpty(t, keys["escrow-secret"])

	passwords := api.secrets["passwords"].Data
	require.Regexp(t, `^\w{26,}$`, string(passwords["postgres-password"]))
	require.Regexp(t, `^"\w{26,}"$`, string(passwords["nats-password"]))
	require.Contains(t, string(passwords["postgres-url"]), string(passwords["postgres-password"])+"@chat-postgres:5432/")
	require.Contains(t, string(passwords["nats-url"]), strings.Trim(string(passwords["nats-password"]), `"`)+"@chat-nats:")
	require.Equal(t, map[string]string{"cost-center": "42"}, api.secrets["keys"].Metadata.Labels)
}

func TestCreateSecrets_ReplacesOnlyALostSecret(t *testing.T) {
	api, run := startAPIServer(t)
	_, err := run()
	require.NoError(t, err)
	keys, passwords := api.secrets["keys"], api.secrets["passwords"]
	delete(api.secrets, "passwords")

	out, err := run()
	require.NoError(t, err)
	require.Equal(t, "kept the Secret keys\ncreated the Secret passwords\n", out)
	require.Equal(t, keys, api.secrets["keys"])
	require.NotEqual(t, passwords.Data["postgres-password"], api.secrets["passwords"].Data["postgres-password"])
}

// A quota's conflict has the same status as an existing Secret.
func TestCreateSecrets_RetriesOnlyTransientFailures(t *testing.T) {
	api, run := startAPIServer(t, http.StatusForbidden, http.StatusConflict)
	_, err := run()
	require.EqualError(t, err, "create the Secret keys: Forbidden (status 403)")
	_, err = run()
	require.NoError(t, err)
	require.Len(t, api.secrets, 2)
}

// A policy or a full quota refuses the request even if the Secret exists.
func TestCreateSecrets_NeedsNoRequestForASecretThatExists(t *testing.T) {
	api, run := startAPIServer(t, http.StatusForbidden)
	for _, name := range []string{"keys", "passwords"} {
		require.NoError(t, os.WriteFile(filepath.Join(api.mounted, name), nil, 0o600))
	}
	out, err := run()
	require.NoError(t, err)
	require.Equal(t, "kept the Secret keys\nkept the Secret passwords\n", out)
}
