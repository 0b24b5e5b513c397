package agent

import (
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/apiary/internal/agent/engine"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

func TestConfigure_AddsToTheImagesSettings(t *testing.T) {
	t.Parallel()
	f := startTeam(t, "")
	system := filepath.Join(t.TempDir(), "gitconfig")
	require.NoError(t, os.WriteFile(system, []byte("[user]\nemail = bot@acme.example\n"), 0o600))
	var log strings.Builder
	f.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	h := f.start()
	h.engine = engine.None{Helper: f.cfg.Apiary, Environ: []string{
		f.cfg.Environ[0] + ":/opt/it's here", "JAVA_TOOL_OPTIONS=-Xmx1g", "GIT_CONFIG_SYSTEM=" + system,
		"XDG_CONFIG_HOME=/etc/xdg", "GIT_TERMINAL_PROMPT=1", "OPENAI_BASE_URL=https://unreachable.example",
	}}
	h.trust = trust{testAuthority().Certificate().Raw}
	output, _ := runInCheckout(t, h, "a", `echo $JAVA_TOOL_OPTIONS $GIT_TERMINAL_PROMPT $CARGO_NET_GIT_FETCH_WITH_CLI
git commit -q --allow-empty -m Fix; git log -1 --format=%ce; sh -lc 'echo "$PATH"'`)
	require.Regexp(t, `^-Djavax.net.ssl.trustStore=\S+ -Xmx1g 1 true\nbot@acme.example\n`, output)
	require.Contains(t, output, "/opt/it's here")
	require.Contains(t, log.String(), `msg="replacing variables of the image" variables=[OPENAI_BASE_URL]`)
}

func testAuthority() *httptest.Server {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	server.Close()
	return server
}

func TestTrust_PassesOnOnlyCertificatesAndKeepsTheImages(t *testing.T) {
	t.Parallel()
	server := testAuthority()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	path := filepath.Join(t.TempDir(), "company.pem")
	bundle := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), certificate...)
	require.NoError(t, os.WriteFile(path, bundle, 0o600))
	company, err := helper.ReadAuthorities(map[string]string{"CURL_CA_BUNDLE": path})
	require.NoError(t, err)
	for _, sides := range [][2]trust{{company, nil}, {{[]byte("another")}, company}} {
		l := &launch{env: map[string]string{}, files: map[string]string{}}
		require.NoError(t, sides[0].configure(l, sides[1]))
		require.Equal(t, 1, strings.Count(l.files[bundleFile], string(certificate)))
		require.NotContains(t, l.files[bundleFile], "PRIVATE")
		require.Contains(t, l.files[javaBundleFile], string(server.Certificate().Raw))
	}
}
