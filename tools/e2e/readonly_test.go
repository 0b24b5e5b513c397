package e2e_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestCluster_OutlastsAReadOnlyDatabase(t *testing.T) {
	t.Parallel()
	pgtest.Fresh(t)
	c := e2e.New(t)
	c.CreateCommunity(t, mediaHost, "alice")
	files := newMediaClient(t, c, "alice")
	file := files.mustUpload("before")
	f := &webhookFixture{workflowFixture: newWorkflowFixture(t, c)}
	f.create("owner")
	f.mustPublish(f.owner, nostr.KindChat)
	session, err := api.StartSession.Call(t.Context(), f.api("owner"), api.SessionRequest{Name: "browser"})
	require.NoError(t, err)
	url := strings.Replace(c.Gateway(0), "ws", "http", 1)
	browser := sdk.New(sdk.Config{URL: url, Issuer: session.Issuer, Token: session.Secret})
	defer browser.Close()
	token, err := api.CreateToken.Call(t.Context(), f.api("owner"),
		api.TokenRequest{Name: "script", Grant: api.Grant{Scopes: []string{"messages:read"}}})
	require.NoError(t, err)
	script := sdk.New(sdk.Config{URL: url, Issuer: token.Issuer, Token: token.Secret})
	defer script.Close()
	c.Settle(t, "localhost")

	admin, err := pgx.Connect(t.Context(), c.DatabaseURL())
	require.NoError(t, err)
	defer admin.Close(context.WithoutCancel(t.Context()))
	exec := func(sql string) {
		_, err := admin.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	eventually := func(check func(*assert.CollectT)) {
		t.Helper()
		jobtest.EventuallyWithT(t, check, 30*time.Second, 250*time.Millisecond)
	}
	const sessions = ` FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'apiary-%'`
	alter := `ALTER DATABASE ` + pgx.Identifier{admin.Config().Database}.Sanitize()
	exec(alter + ` SET default_transaction_read_only = on`)
	exec(`SELECT pg_terminate_backend(pid, 60000)` + sessions)

	eventually(func(ct *assert.CollectT) {
		for _, reader := range []*sdk.Client{browser, script} {
			events, err := reader.Query(t.Context(), f.chat())
			require.NoError(ct, err)
			require.Len(ct, events, 1)
		}
		_, err := api.ListWebhooks.Call(t.Context(), browser, api.WebhookQuery{Channel: f.id})
		require.NoError(ct, err)
		require.Equal(ct, "before", files.download(file))
	})
	require.Len(t, f.dial("member").Query(f.chat()), 1)

	message := f.owner.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(f.id), unique())
	const refusals = 40
	backends := map[int]bool{}
	for range refusals {
		require.Contains(t, f.owner.Publish(message).Message, "try again")
		var newest int
		row := admin.QueryRow(t.Context(), `SELECT coalesce(max(pid), 0)`+sessions+` AND application_name ~ 'ingest'`)
		require.NoError(t, row.Scan(&newest))
		backends[newest] = true
	}
	require.Less(t, len(backends), refusals/2, "a refused write must not reopen connections")
	_, err = files.upload("during")
	require.ErrorContains(t, err, "try again")
	revoke := func() int {
		header := http.Header{"Authorization": {"Bearer " + session.Secret}}
		status, _ := e2e.HTTP(t, http.MethodDelete, c.Gateway(0), "localhost", "/api"+f.barePath(), header, "")
		return status
	}
	require.Equal(t, http.StatusServiceUnavailable, revoke())

	exec(alter + ` RESET default_transaction_read_only`)
	eventually(func(ct *assert.CollectT) {
		require.True(ct, f.owner.Publish(message).OK)
		_, err := files.upload("after")
		require.NoError(ct, err)
		require.Less(ct, revoke(), http.StatusMultipleChoices)
	})
}
