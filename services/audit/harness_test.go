package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

func TestMain(m *testing.M) { pgtest.Reuse{M: m}.Run() }

var admin, member = nostr.PubKey{1}, nostr.PubKey{2}

// fixture is a service with communities 1 and 2. It also stands in for search and the gateway.
type fixture struct {
	*Service
	searchv1.SearchServiceClient
	t         *testing.T
	superuser *pgxpool.Pool
	reader    *sdkmetric.ManualReader
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{t: t, superuser: pgtest.New(t), reader: sdkmetric.NewManualReader()}
	f.exec(`INSERT INTO ingest.communities (id) OVERRIDING SYSTEM VALUE VALUES (1), (2)`)
	var err error
	f.Service, err = New(config.MustDefault(Config{SigningKey: config.NewSecret(strings.Repeat("ab", 32))}), Deps{
		DB: pgtest.NewAs(t, Role), Search: f, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(f.reader)).Meter("audit"),
	})
	require.NoError(t, err)
	return f
}

func (*fixture) CheckAccess(
	_ context.Context, req *searchv1.CheckAccessRequest, _ ...grpc.CallOption,
) (*searchv1.CheckAccessResponse, error) {
	return &searchv1.CheckAccessResponse{Moderator: []bool{nostr.PubKey(req.GetPubkeys()[0]) == admin}}, nil
}

func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	r = r.Clone(r.Context())
	r.Body = http.NoBody // a server never sees a nil body
	f.ServeHTTP(w, r)
	return w.Result(), nil
}

func (f *fixture) client(community tenant.ID, key nostr.PubKey) auditlog.Client {
	proxy := httpapi.NewProxy(f, f.log)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller := httpapi.Caller{Community: community, Operator: community == store.RelayLog, PubKey: key}
		proxy.ServeHTTP(w, r.WithContext(httpapi.WithCaller(r.Context(), caller)))
	}))
	f.t.Cleanup(server.Close)
	return auditlog.Client{HTTP: client.NewHTTP(client.Config{URL: server.URL})}
}

func (f *fixture) exec(sql string, args ...any) {
	f.t.Helper()
	_, err := f.superuser.Exec(f.t.Context(), sql, args...)
	require.NoError(f.t, err)
}

func (f *fixture) count(table string) (n int) {
	f.t.Helper()
	require.NoError(f.t, f.superuser.QueryRow(f.t.Context(), `SELECT count(*) FROM `+table).Scan(&n))
	return n
}

// records returns bans whose keys, object IDs and Unix times range from from to to, exclusive.
func records(from, to int) (all []store.Record) {
	for i := from; i < to; i++ {
		id := strconv.Itoa(i)
		all = append(all, store.Record{
			AuditRecord: &busv1.AuditRecord{Action: "user.banned", ObjectId: id}, Key: id, Time: time.Unix(int64(i), 999),
		})
	}
	return all
}

func (f *fixture) append(community tenant.ID, records []store.Record) {
	f.t.Helper()
	require.NoError(f.t, f.store.Append(f.t.Context(), community, records...))
}

func (f *fixture) entries(community tenant.ID, query string) (all []auditlog.Entry) {
	f.t.Helper()
	params, err := url.ParseQuery(query)
	require.NoError(f.t, err)
	var in api.AuditQuery
	for _, p := range api.ListAuditEntries.Route.Params() {
		require.NoError(f.t, p.Set(&in, params[p.Name]))
		params.Del(p.Name)
	}
	require.Empty(f.t, params)
	for line, err := range f.client(community, admin).Entries(f.t.Context(), in) {
		require.NoError(f.t, err)
		var e auditlog.Entry
		require.NoError(f.t, json.Unmarshal(line, &e))
		all = append(all, e)
	}
	return all
}

// checkpoint fetches the checkpoint of community 1 as a member.
func (f *fixture) checkpoint(saved *auditlog.SignedCheckpoint) *auditlog.SignedCheckpoint {
	f.t.Helper()
	status, _, err := f.client(1, member).Checkpoint(f.t.Context(), saved)
	require.NoError(f.t, err)
	return &status.SignedCheckpoint
}

// verify exports the log of community 1 and verifies it offline.
func (f *fixture) verify(opts auditlog.VerifyOptions) error {
	f.t.Helper()
	var export bytes.Buffer
	_, err := f.client(1, admin).Export(f.t.Context(), &export, opts.From)
	require.NoError(f.t, err)
	_, err = auditlog.Verify(&export, opts)
	return err
}

// metric returns the value of a counter or gauge, or -1 if it has none.
func (f *fixture) metric(name string) int {
	f.t.Helper()
	var all metricdata.ResourceMetrics
	require.NoError(f.t, f.reader.Collect(f.t.Context(), &all))
	for _, m := range all.ScopeMetrics[0].Metrics {
		if m.Name != name {
			continue
		}
		if sum, ok := m.Data.(metricdata.Sum[int64]); ok {
			return int(sum.DataPoints[0].Value)
		}
		return int(m.Data.(metricdata.Gauge[int64]).DataPoints[0].Value)
	}
	return -1
}
