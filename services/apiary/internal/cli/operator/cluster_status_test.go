package operator

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// relay is one replica of every service. Change cfg and host before calling start.
type relay struct {
	*testing.T
	cfg     apiary.Config
	host    boot.Host
	nats    *bustest.Server
	doctor  Doctor
	gateway string
}

func newRelay(t *testing.T) *relay {
	t.Helper()
	prereq.Slow(t)
	r := &relay{T: t, cfg: apiary.DefaultConfig(), nats: bustest.New(t)}
	r.cfg.Gateway.Listen = config.Loopback(0)
	r.cfg.Ingest.RelayKey = config.NewSecret(nostrtest.Key("relay").Hex())
	r.cfg.Audit.SigningKey = config.NewSecret(nostrtest.Key("audit").Hex())
	r.host = boot.Host{DataDir: t.TempDir(), NATS: bustest.Config(), EmbeddedNATS: r.nats, BusKey: r.nats.Key()}
	r.useDatabase(pgtest.URL(t))
	return r
}

func (r *relay) useDatabase(url string) {
	r.host.Postgres = new(config.MustDefault(database.Connector{URL: config.NewSecret(url), MaxConns: 3}))
}

func (r *relay) start() { r.startWith(r.Context()) }

func (r *relay) startWith(ctx context.Context) {
	tel, err := telemetry.New(r.Context(), telemetry.Config{}, "test", "", r.Output())
	require.NoError(r, err)
	r.host.Metrics, r.host.RPC = tel.Registry, rpc.Deps{
		Log: slog.New(slog.DiscardHandler), MeterProvider: tel.MeterProvider, TracerProvider: tel.TracerProvider,
	}
	dir, err := os.MkdirTemp("", "apiary")
	require.NoError(r, err)
	r.doctor.Ingest = "unix://" + filepath.Join(dir, "socket")
	services, err := apiary.New(r.Context(), r.cfg, r.host, map[string]string{"ingest": r.doctor.Ingest})
	require.NoError(r, err)
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() { done <- services.Run(ctx, func() { close(ready) }) }()
	select {
	case <-ready:
	case err := <-done:
		r.Fatal(err)
	}
	r.Cleanup(func() {
		<-done
		services.Close()
		require.NoError(r, os.RemoveAll(dir))
	})
	r.doctor.Auth, r.gateway = services.OperatorAuth(), services.Addr().String()
}

func (r *relay) exec(sql string) {
	_, err := pgtest.New(r.T).Exec(r.Context(), sql)
	require.NoError(r, err)
}

// proxy makes doctor connect through a correct reverse proxy, and then applies mistake.
func (r *relay) proxy(mistake func(*http.Request)) {
	server := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.SetURL(&url.URL{Scheme: "http", Host: r.gateway})
		p.SetXForwarded()
		p.Out.Host = p.In.Host
		mistake(p.Out)
	}})
	r.Cleanup(server.Close)
	r.doctor.Relay = server.URL
}

func run(ctx context.Context, cmd command.Command) (string, error) {
	var out strings.Builder
	err := cmd.Run(ctx, command.Env{Out: &out, Err: &out})
	return out.String(), err
}

func TestCommands_HealthyRelay(t *testing.T) {
	t.Parallel()
	r := newRelay(t)
	r.cfg.Gateway.TrustedProxies = []string{"127.0.0.1"}
	r.exec(`UPDATE ingest.backup_state SET snapshot_at = now()`) // the template database can be old
	r.start()
	r.proxy(func(*http.Request) {})
	_, _ = client.Dial(t.Context(), client.Config{URL: r.doctor.Relay}) // the host has no community
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		resp, err := r.doctor.status(t.Context(), &statusv1.GetStatusRequest{Diagnose: true})
		require.NoError(ct, err)
		require.Empty(ct, missingServices(resp))
		for _, f := range resp.GetFindings() {
			require.Equal(ct, "postgres-settings", f.GetCheck(), f) // the test server is not durable
		}
	}, 30*time.Second, time.Millisecond)

	out, err := run(t.Context(), &Selftest{
		Flags: r.doctor.Flags, Ingest: r.doctor.Ingest, Gateway: r.gateway, Timeout: time.Minute,
	})
	require.NoError(t, err, out)
	require.Equal(t, 7, strings.Count(out, " ok\n"), out)

	// A stat with a wrong metric name would always be zero.
	require.EventuallyWithT(t, func(ct *assert.CollectT) {
		families, err := r.host.Metrics.Gather()
		require.NoError(ct, err)
		var names []string
		for _, family := range families {
			names = append(names, family.GetName())
		}
		for _, d := range apiary.Services(&r.cfg) {
			for _, name := range d.Stats {
				require.Contains(ct, names, name)
			}
		}
		resp, err := r.doctor.status(t.Context(), &statusv1.GetStatusRequest{})
		require.NoError(ct, err)
		for _, replica := range resp.GetReplicas() {
			require.Positive(ct, replica.GetStats()[clusterstatus.Processed], replica.GetService())
		}
	}, 30*time.Second, 10*time.Millisecond)

	out, err = run(t.Context(), &Selftest{
		Flags: r.doctor.Flags, Ingest: r.doctor.Ingest, Gateway: config.Loopback(1),
	})
	require.ErrorContains(t, err, "gateway failed")
	require.Contains(t, out, "connection refused")
}

// Independent mistakes share a relay, because each diagnosis takes two seconds.
func TestDoctor_DiagnosesBrokenSetups(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		setup func(*relay)
		want  []string
	}{
		"database": {func(r *relay) {
			r.exec(`CREATE SCHEMA skewed; GRANT USAGE ON SCHEMA skewed TO PUBLIC;
CREATE FUNCTION skewed.clock_timestamp() RETURNS timestamptz RETURN now() + interval '10 minutes 30 seconds';
DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET search_path = skewed, pg_catalog', current_database()); END $$`)
			r.exec(`UPDATE pg_database SET datcollversion = '2.17' WHERE datname = current_database()`)
			r.exec(`DELETE FROM public.apiary_migrations
WHERE version_id = (SELECT max(version_id) FROM public.apiary_migrations)`)
			r.exec(`INSERT INTO commitlog.consumers (name, wants_audit) VALUES ('stopped', true);
UPDATE commitlog.consumers SET wants_audit = false WHERE name = 'audit';
INSERT INTO commitlog.audit_records (community_id, after_seq, created_at, records)
VALUES (0, 0, now() - interval '1 hour', '');
INSERT INTO commitlog.dead_letters (consumer, community_id, seq, committed_at, error)
VALUES ('stopped', 0, 1, now(), 'broken')`)
		}, []string{
			`ERROR postgres-settings: fsync is off.*\n  Fix: .*SET fsync = on`,
			`ERROR postgres-collation: the collation changed from version 2.17 .*\n  Fix: Run "REINDEX DATABASE`,
			`ERROR clock: the clock of Postgres is 10m\d+s ahead of ingest\n  Fix: .*NTP`,
			`ERROR migrations: .*\n  Fix: Run "apiary migrate up"`,
			`ERROR commit-log: the stopped consumer is more than 5 minutes behind`,
			`WARNING commit-log: the stopped consumer has dead letters\n  Fix: .*requeue_dead_letters`,
		}},
		"second set of replicas": {func(r *relay) {
			presence := bus.BucketOptions{Name: subject.BucketPresence}
			require.NoError(r, r.nats.Connect(r).EnsureBucket(r.Context(), presence))
			r.start()
			r.cfg.Shared.MaxLimit = 800
			r.cfg.Ingest.PresenceReplicas = 3
			r.cfg.Media.S3 = s3test.New(r)
			r.cfg.Media.S3.SecretKey = config.NewSecret("wrong")
		}, []string{
			`ERROR settings: max-limit differs: "1000" on .*; "800" on `,
			`ERROR presence: .*replication factor is 1 instead of 3`,
			`ERROR settings: media.s3.bucket differs`,
			`ERROR object-store: .*check s3.access-key`,
		}},
		"cluster that ignores the production checklist": {func(r *relay) {
			r.nats = bustest.New(r, bustest.Listening())
			r.host.EmbeddedNATS = nil
			r.host.NATS.URL = config.NewSecret(r.nats.URL())
			r.host.SecretFlags = []string{"auth.key"}
			r.cfg.Audit.SigningKey = config.Secret{}
			r.exec(`UPDATE ingest.backup_state SET snapshot_at = now() - interval '2 days'`)
			r.exec(`INSERT INTO public.apiary_clock VALUES (1, now() - interval '720 hours', now() - interval '720 hours')`)
		}, []string{
			`WARNING clock: .* 30 days ahead of the confirmed time.*\n  Fix: .*"apiary clock confirm YYYY-MM-DD"`,
			`WARNING secrets: --auth.key `,
			`WARNING nats-auth: `, `WARNING nats-tls: `, `WARNING nats-cluster: `, `WARNING postgres-login: `,
			`WARNING postgres-standby: `, `WARNING backups: `, `WARNING audit-key: `, `WARNING trusted-proxies: `,
		}},
		"lost objects, and backups after a rollback": {func(r *relay) {
			r.exec(`SELECT media.lock_community(1);
INSERT INTO media.blobs VALUES (1, sha256(''), 'blobs/1/file', 1, 1, '', '');
INSERT INTO media.repositories (community_id, name, owner, channel_id, announcement, rules, pusher)
VALUES (1, 'site', sha256(''), 1, '', '{}', '');
INSERT INTO media.packs VALUES (1, 'site', 'blobs/1/git/pack', 1, '', 1);
INSERT INTO public.apiary_migrations (version_id, is_applied) VALUES (99999, true);
UPDATE ingest.backup_state SET unfinished = true, failure = 'the role was refused', damaged_objects = 2`)
		}, []string{
			`ERROR files: uploaded files are missing.*\n  Fix: Run "apiary objects"`, `ERROR repositories: .*missing`,
			`WARNING backups: the latest backup .* failed: the role was refused`,
			`WARNING backups: the schema is newer than this release`,
			`ERROR backups: .*missing or corrupt objects \(2\)`,
		}},
		"test email without a server": {func(r *relay) { r.doctor.Email = "olga@example.com" }, []string{
			`ERROR email: no workflow replica sent the test email\n  Fix: Set --workflow.smtp-url`,
		}},
		"untrusted proxy": {func(r *relay) {
			r.proxy(func(out *http.Request) {
				out.Header.Del("Upgrade")
				out.Host = "backend"
			})
		}, []string{
			`proxy: 127.0.0.1 sends X-Forwarded-For.*\n  Fix: .*--gateway.trusted-proxies`,
			`proxy: .*removes the Upgrade header`, `proxy: .*rewrites the Host`,
			`ERROR relay: `,
		}},
		"trusted proxy and no database": {func(r *relay) {
			r.cfg.Gateway.TrustedProxies = []string{"0.0.0.0/0"}
			r.proxy(func(out *http.Request) { out.Header.Del("X-Forwarded-For") })
			r.useDatabase("postgres://" + config.Loopback(1))
		}, []string{
			`WARNING trusted-proxies: every address`, `proxy: .*omits X-Forwarded-For`,
			`ERROR postgres: .*refused.*\n  Fix: .*--postgres.url`,
		}},
		"no NATS": {func(r *relay) { r.nats.Stop(r) }, []string{
			`ERROR nats: .*--nats.url`, `ERROR replicas: no response from audit, fanout, gateway, media, search, workflow`,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRelay(t)
			tt.setup(r)
			r.start()
			r.awaitDiagnosis(tt.want...)
		})
	}
}

func TestDoctor_NamesAnOldTransaction(t *testing.T) {
	t.Parallel()
	pgtest.Isolate(t) // on a shared server, another test's older write would take the blame
	r := newRelay(t)
	r.doctor.Strict = true
	tx, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback(t.Context()) })
	_, err = tx.Exec(t.Context(), `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ;
SET LOCAL application_name = 'report'; SELECT 1`)
	require.NoError(t, err)
	r.exec(`DO $$ BEGIN FOR i IN 0..10000 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$`)
	r.start()
	r.awaitDiagnosis(`WARNING transactions: process \d+ .*"report".*\n  Fix: .*pg_terminate_backend`)
}

// awaitDiagnosis runs doctor until it fails with an output that matches all patterns.
func (r *relay) awaitDiagnosis(patterns ...string) {
	r.Helper()
	require.EventuallyWithT(r, func(ct *assert.CollectT) {
		out, err := run(r.Context(), &r.doctor)
		require.ErrorIs(ct, err, errUnhealthy)
		for _, want := range patterns {
			require.Regexp(ct, want, out)
		}
	}, 30*time.Second, time.Millisecond)
}

func TestDoctor_WarningsFailOnlyIfStrict(t *testing.T) {
	t.Parallel()
	resp := &statusv1.GetStatusResponse{Findings: []*statusv1.Finding{clusterstatus.Warning("problem", "Remedy.")}}
	require.NoError(t, new(Doctor).print(command.Env{Out: t.Output()}, resp))
	require.ErrorIs(t, (&Doctor{Strict: true}).print(command.Env{Out: t.Output()}, resp), errUnhealthy)
}

func TestDoctor_IgnoresOnlyWarnings(t *testing.T) {
	t.Parallel()
	doctor := &Doctor{Strict: true, Ignore: []string{"keys"}}
	check := func(severity statusv1.Severity) error {
		resp := &statusv1.GetStatusResponse{Findings: []*statusv1.Finding{{Check: "keys", Severity: severity}}}
		return doctor.print(command.Env{Out: t.Output()}, resp)
	}
	require.NoError(t, check(statusv1.Severity_SEVERITY_WARNING))
	require.ErrorIs(t, check(statusv1.Severity_SEVERITY_ERROR), errUnhealthy)
}

func TestStatus_PrintsRatesAndFailures(t *testing.T) {
	t.Parallel()
	sample := func(id string, second int64, processed float64) *statusv1.Replica {
		return &statusv1.Replica{
			Id: id, Service: "gateway", Host: "pod", Version: "v1", State: "ready",
			Time: &timestamppb.Timestamp{Seconds: second},
			Stats: map[string]float64{
				clusterstatus.Processed: processed, clusterstatus.Connections: 7,
				clusterstatus.UtilizationPrefix + "gateway": 0.9,
			},
			Dependencies: []*statusv1.Dependency{{Name: "nats"}, {Name: "search", Error: "refused"}},
		}
	}
	var out strings.Builder
	require.NoError(t, printStatus(command.Env{Out: &out},
		&statusv1.GetStatusResponse{Replicas: []*statusv1.Replica{sample("old", 60, 100)}},
		&statusv1.GetStatusResponse{
			Replicas:  []*statusv1.Replica{sample("old", 62, 150), sample("new", 62, 5)},
			Consumers: []*statusv1.Consumer{{Name: "audit", LagSeconds: 90, DeadLetters: 2}},
		}))
	for _, want := range []string{
		"gateway pod v1 1m2s 90% 7 - 25/s - ready, search down", "7 - - - ready", "media - - - - - - - - no response",
		"audit 1m30s 2", "Saturated: gateway (90% at gateway@pod). Add replicas",
	} {
		require.Contains(t, strings.Join(strings.Fields(out.String()), " "), want)
	}
}
