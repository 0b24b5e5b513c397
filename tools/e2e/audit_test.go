package e2e_test

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// awaitAudit exports a log until it matches every pattern, and returns the verified export.
func awaitAudit(t *testing.T, c *e2e.Cluster, host, name string, patterns ...string) string {
	t.Helper()
	log := auditlog.Client{HTTP: client.NewHTTP(client.Config{
		URL: "http://" + host, Addr: strings.TrimPrefix(c.Gateway(0), "ws://"), Key: nostrtest.Key(name),
	})}
	defer log.HTTP.Close()
	var export bytes.Buffer
	jobtest.EventuallyWithT(t, func(collect *assert.CollectT) {
		export.Reset()
		_, err := log.Export(t.Context(), &export, 0)
		require.NoError(collect, err)
		for _, pattern := range patterns {
			require.Regexp(collect, pattern, export.String())
		}
	}, 30*time.Second, 250*time.Millisecond)
	_, err := auditlog.Verify(bytes.NewReader(export.Bytes()), auditlog.VerifyOptions{})
	require.NoError(t, err)
	return export.String()
}

func testAuditLog(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const secret = "top secret"
	host := c.CreateCommunity(t, "audit.example", user(t, "alice"))
	c.PutMember(t, host, user(t, "bob"))
	alice := e2e.DialHost(t, c.Gateway(1), host, user(t, "alice"))
	elsewhere := e2e.Dial(t, c.Gateway(0), user(t, "alice")).MustPublish()
	ephemeral := alice.MustPublish(nostrtest.Kind(25000))
	message := alice.MustPublish(nostrtest.Content(secret))
	mustCommand(t, alice, 5, nostrtest.Tag("e", message.ID.String()))
	mustCommand(t, alice, nostr.KindBan, pTag(user(t, "mallory")), nostrtest.Tag("reason", secret))
	require.False(t, e2e.ConnectHost(t, c.Gateway(0), host, user(t, "mallory")).Authenticate("ws://"+host).OK)
	require.False(t, e2e.ConnectHost(t, c.Gateway(0), host, user(t, "bob")).Authenticate("ws://wrong.example").OK)
	for status := 0; status != http.StatusTooManyRequests; {
		status, _ = e2e.Post(t, c.Gateway(0), host, user(t, "alice"), "/api/invites", "{}")
		require.Contains(t, []int{http.StatusOK, http.StatusTooManyRequests}, status)
	}

	status, _ := getUnsigned(t, c.Gateway(0), host, "/audit/checkpoint")
	require.Equal(t, http.StatusUnauthorized, status)
	for _, tt := range []struct {
		host, name, path string
		want             int
	}{
		{host, "bob", "/audit/checkpoint", http.StatusOK},
		{host, "bob", "/audit/entries", http.StatusForbidden},
		{host, "carol", "/audit/checkpoint", http.StatusForbidden},
		{e2e.OperatorHost, "alice", "/audit/entries", http.StatusForbidden},
	} {
		status, body := e2e.Get(t, c.Gateway(0), tt.host, user(t, tt.name), tt.path)
		require.Equal(t, tt.want, status, "%+v: %s", tt, body)
	}
	callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/transfer", `{"host":"`+host+`","new_owner_pubkey":"`+
		pubkeyHex(t, "bob")+`","expected_owner_pubkey":"`+pubkeyHex(t, "alice")+`"}`)

	by := func(action, name string) string { return action + `","actor":"` + pubkeyHex(t, name) + ".*" }
	transfer := `community.transferred","actor":"` + nostrtest.PubKey(e2e.OperatorKey).String() + ".*" +
		pubkeyHex(t, "bob")
	export := awaitAudit(t, c, host, user(t, "bob"), transfer,
		by("event.created", "alice")+message.ID.String(),
		by("event.deleted", "alice")+message.ID.String(),
		by("user.banned", "alice")+pubkeyHex(t, "mallory"),
		by("invite.created", "alice"),
		by("auth.succeeded", "alice")+"websocket", by("auth.succeeded", "bob")+"http",
		by("auth.denied", "mallory")+"websocket", by("auth.denied", "carol")+"http",
		by("rate_limit.exceeded", "alice")+"http",
		`auth.failed","object_type":"network".*websocket`, `auth.failed","object_type":"network".*http`)
	for _, hidden := range []string{secret, ephemeral.ID.String(), elsewhere.ID.String(), `"kind":"22242"`} {
		require.NotContains(t, export, hidden)
	}
	awaitAudit(t, c, e2e.OperatorHost, e2e.OperatorKey, transfer, by("auth.denied", "alice"))
}

func TestAudit_RecordsWebSocketRateLimits(t *testing.T) {
	t.Parallel()
	c := e2e.AllInOne(t, e2e.Configure(func(cfg *apiary.Config) { cfg.Gateway.EventRate, cfg.Gateway.EventBurst = 1, 1 }))
	host := c.CreateCommunity(t, "audit.example", user(t, "alice"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	for accepted := true; accepted; {
		accepted = alice.Publish(alice.Sign()).OK
	}
	awaitAudit(t, c, host, user(t, "alice"), `rate_limit.exceeded","actor":"`+pubkeyHex(t, "alice")+".*websocket")
}
