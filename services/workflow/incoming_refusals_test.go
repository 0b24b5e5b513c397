package workflow_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
	"github.com/apiary-relay/apiary/services/workflow/internal/incoming"
	"github.com/apiary-relay/apiary/services/workflow/internal/routes"
)

// webhookFixture is a channel with a workflow and a webhook, both of the channel's owner. It has no ingest, so a
// request must be refused before it is published.
type webhookFixture struct {
	*incoming.Service
	db      *pgxpool.Pool
	events  *budget.Budget
	owner   httpapi.Caller
	webhook api.Webhook
}

func newWebhookFixture(t *testing.T) *webhookFixture {
	t.Helper()
	f := &webhookFixture{db: pgtest.New(t), events: budget.New(nil)}
	f.owner.PubKey = nostrtest.PubKey("owner")
	err := f.db.QueryRow(t.Context(), sqlCreateWorkflow, uuid.New().String(), f.owner.PubKey[:]).Scan(&f.owner.Community)
	require.NoError(t, err)
	f.Service, err = incoming.New(f.db, nil, f.events, noop.Meter{})
	require.NoError(t, err)
	f.webhook, err = f.Create(t.Context(), f.owner, api.WebhookRequest{Channel: "ops", Name: "Alerts"})
	require.NoError(t, err)
	return f
}

func (f *webhookFixture) post(ctx context.Context, header http.Header) error {
	return f.Receive(ctx, incoming.Request{
		Community: f.owner.Community, ID: f.webhook.ID.String(), Secret: f.webhook.Secret, Header: header,
		Body: []byte(`{"text":"hi"}`),
	})
}

func TestWebhooks_CannotBeChangedDuringATimeout(t *testing.T) {
	t.Parallel()
	f := newWebhookFixture(t)
	_, err := f.db.Exec(t.Context(), `
INSERT INTO ingest.timeouts (community_id, pubkey, decided_by, expires_at) VALUES ($1, $2, $2, 'infinity')`,
		f.owner.Community, f.owner.PubKey[:])
	require.NoError(t, err)
	_, err = f.Create(t.Context(), f.owner, api.WebhookRequest{Channel: "ops", Name: "More"})
	require.ErrorContains(t, err, "you are timed out")
	require.ErrorContains(t, f.Revoke(t.Context(), f.owner, f.webhook.ID), "you are timed out")
}

func TestWebhooks_RefuseMalformedInput(t *testing.T) {
	t.Parallel()
	f := newWebhookFixture(t)
	_, err := f.Create(t.Context(), f.owner, api.WebhookRequest{Channel: "\x00", Name: "More"})
	require.ErrorContains(t, err, "channel not found")
	_, err = f.List(t.Context(), f.owner, api.WebhookQuery{Channel: "\x00"})
	require.ErrorContains(t, err, "must be a channel ID")
	header := http.Header{}
	header.Set(workflow.ChainHeader, "?")
	require.Equal(t, fault.Invalid, fault.ReasonOf(f.post(t.Context(), header)))
}

func TestReceive_ChargesTheCreatorsEventRate(t *testing.T) {
	t.Parallel()
	f := newWebhookFixture(t)
	creator := budget.Account{QuotaOwner: budget.QuotaOwner(f.owner.Community, f.owner.PubKey[:])}
	f.events.Spend(creator, 1_000_000, 0, time.Now())
	require.ErrorContains(t, f.post(t.Context(), nil), "too many events from the workflows and webhooks of one person")
}

func TestWebhook_IsUnknownToRequestsThatWaitedForItsRevocation(t *testing.T) {
	t.Parallel()
	f := newWebhookFixture(t)
	revocation, err := f.db.Begin(t.Context())
	require.NoError(t, err)
	defer revocation.Rollback(t.Context())
	_, err = revocation.Exec(t.Context(), `DELETE FROM workflow.webhooks`)
	require.NoError(t, err)

	posted := make(chan error, 1)
	revoked := make(chan error, 1)
	go func() { posted <- f.post(t.Context(), nil) }()
	go func() { revoked <- f.Revoke(t.Context(), f.owner, f.webhook.ID) }()
	require.Eventually(t, func() bool {
		var waiting int
		err := revocation.QueryRow(t.Context(), `
SELECT count(*) FROM pg_locks WHERE NOT granted AND pid IN (
    SELECT pid FROM pg_locks JOIN pg_database d ON d.oid = database AND datname = current_database())`).Scan(&waiting)
		return err == nil && waiting == 2
	}, time.Minute, 5*time.Millisecond)
	require.NoError(t, revocation.Commit(t.Context()))
	require.ErrorContains(t, <-posted, "no such webhook")
	require.ErrorIs(t, <-revoked, incoming.ErrNotFound)
}

func TestRoutes_LimitLargeBodiesInProgress(t *testing.T) {
	t.Parallel()
	handler, err := routes.New(nil, nil, nil, slog.New(slog.DiscardHandler), nil)
	require.NoError(t, err)
	caller, err := json.Marshal(httpapi.Caller{Community: 1})
	require.NoError(t, err)
	send := func(body io.Reader) *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/hooks/x", body)
		r.Header.Set("Apiary-Caller", string(caller))
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w
	}
	var requests sync.WaitGroup
	defer requests.Wait()
	for range 128 {
		r, w := io.Pipe()
		defer w.Close()
		requests.Go(func() {
			send(r)
			r.Close()
		})
		_, err := io.WriteString(w, "{")
		require.NoError(t, err)
	}
	require.Equal(t, http.StatusServiceUnavailable, send(io.MultiReader()).Code, "a body of unknown length")
	require.Equal(t, http.StatusServiceUnavailable, send(bytes.NewReader(make([]byte, workflow.MaxSize+1))).Code)
	require.Contains(t, send(strings.NewReader("{}")).Body.String(), "id must be a valid UUID", "a small body")
}
