package e2e_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestGateway_WorksBehindProxy(t *testing.T) {
	t.Parallel()
	c := e2e.AllInOne(t, e2e.Configure(func(cfg *apiary.Config) { cfg.Gateway.PathPrefix = "/relay" }))
	host := c.CreateCommunity(t, "team.example", "owner")
	c.PutHost(t, host, host+":9443")
	for _, tt := range []struct {
		name, port string
		rewrite    func(*http.Request)
	}{
		{"passes the prefix", ":8443", func(*http.Request) {}},
		{"strips the prefix", ":8443", func(r *http.Request) { r.URL.Path = strings.TrimPrefix(r.URL.Path, "/relay") }},
		{"drops the port of an alias", ":9443", func(r *http.Request) { r.Host = host }},
	} {
		proxy := httptest.NewServer(&httputil.ReverseProxy{
			Transport: &http.Transport{DisableKeepAlives: true},
			Rewrite: func(r *httputil.ProxyRequest) {
				r.Out.URL.Scheme, r.Out.URL.Host = "http", strings.TrimPrefix(c.Gateway(0), "ws://")
				tt.rewrite(r.Out)
			},
		})
		t.Cleanup(proxy.Close)
		base := host + tt.port + "/relay"
		cfg := client.Config{URL: "ws://" + base, Addr: proxy.Listener.Addr().String(), Key: nostrtest.Key("owner")}
		require.NoError(t, dialRaw(t, cfg).Authenticate(deadline(t)), tt.name)

		api := client.NewHTTP(cfg)
		t.Cleanup(api.Close)
		header := http.Header{"Accept": {"application/nostr+json"}, "Content-Type": {"application/nostr+json+rpc"}}
		for _, call := range []struct{ method, path, body, want string }{
			{http.MethodGet, "", "", "supported_nips"},
			{http.MethodPost, "", `{"method":"supportedmethods","params":[]}`, "banpubkey"},
			{http.MethodGet, "/moderation/reports?limit=1", "", "[]"},
			{http.MethodPost, "/api/invites", "{}", "http://" + base + "/invite/"},
			{http.MethodGet, "/invite/code", "", "/relay code"},
		} {
			resp, err := api.Do(deadline(t), call.method, call.path, header, []byte(call.body))
			require.NoError(t, err)
			require.Contains(t, string(resp.Body), call.want, tt.name)
		}
	}

	// Another port can belong to another community, so it must be registered.
	v := e2e.ConnectHost(t, c.Gateway(0), host, "owner").Authenticate("wss://team.example:8443/relay")
	require.Contains(t, v.Message, "expected wss://team.example or")
	_, body := e2e.Post(t, c.Gateway(0), host, "owner", "/query", "[{}]")
	require.Contains(t, body, "expected http://team.example/relay/query")
}
