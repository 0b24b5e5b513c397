package ingest_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest"
)

func TestMaintenance_DeletesExpiredEvents(t *testing.T) {
	h := newHarness(t)
	noon := time.Date(2023, time.December, 31, 12, 0, 0, 0, time.UTC)
	r := h.start("one", func(o *options) {
		o.cfg.ExpiryInterval = 20 * time.Millisecond
		o.now = func() time.Time { return noon }
	})
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	at := noon.Unix()
	note := func(opts ...nostrtest.Option) { // at the service's time
		c.mustAccept(submitAs(community, nostrtest.Event(t, "alice", append(opts, nostrtest.CreatedAt(at))...), "alice"))
	}
	note(nostrtest.Content("stays"))
	note(nostrtest.Content("stays a while"), nostrtest.Tag("expiration", "1900000000"))
	_, err := h.admin.Exec(t.Context(), `UPDATE ingest.events SET expires_at = $1 WHERE expires_at IS NOT NULL`, at)
	require.NoError(t, err)
	jobtest.Eventually(t, func() bool { return h.count(`SELECT count(*) FROM ingest.events`) == 1 }, waitTimeout,
		10*time.Millisecond)
}

// While the clock was ahead, a temporary ban looked expired, and that decision may be cached.
func TestMaintenance_RechecksAccessAfterACorrectedClock(t *testing.T) {
	h := newHarness(t)
	community := h.createCommunity(h.start("one"), "one.example", open)
	setClock := func(offset string) {
		_, err := h.admin.Exec(t.Context(), `UPDATE public.apiary_clock
			SET confirmed_at = now() + $1::text::interval, agreed_at = now() + $1::text::interval`, offset)
		require.NoError(t, err)
		require.NoError(t, jobtest.Settle(t))
	}
	require.NoError(t, jobtest.Settle(t))
	before := h.aclVersion(community)
	setClock("400 days")
	require.Equal(t, before, h.aclVersion(community))
	setClock("0 days")
	require.Greater(t, h.aclVersion(community), before)
}

func TestMaintenance_RecreatesLostPresenceBucket(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.start("one")
	h.awaitBucket()
	h.nats.Restart(t)
	h.awaitBucket()
}

func TestMaintenance_EnforcesAndReportsCommitLogRetention(t *testing.T) {
	h := newHarness(t)
	_, err := h.admin.Exec(t.Context(), `
INSERT INTO commitlog.audit_records (community_id, after_seq, created_at, records)
VALUES (0, 0, now() - interval '30 days', ''), (0, 0, now() - interval '1 hour', '')`)
	require.NoError(t, err)
	reader := sdkmetric.NewManualReader()
	h.start("one", func(o *options) { o.meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("") })

	var lagSeconds int64
	jobtest.Eventually(t, func() bool {
		var collected metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &collected))
		for _, m := range collected.ScopeMetrics[0].Metrics {
			if m.Name == "apiary_ingest_log_consumer_lag" {
				for _, point := range m.Data.(metricdata.Gauge[int64]).DataPoints {
					lagSeconds += point.Value
				}
			}
		}
		return lagSeconds > 0
	}, waitTimeout, 10*time.Millisecond)
	require.InDelta(t, 3600, lagSeconds, 600)
	require.Equal(t, 1, h.count(`SELECT count(*) FROM commitlog.audit_records`))
	require.Equal(t, 1, h.count(`SELECT dropped FROM commitlog.gaps WHERE consumer = 'audit'`))
}

func TestMaintenance_ReportsBackupAgeAndRetentionLag(t *testing.T) {
	h := newHarness(t)
	_, err := h.admin.Exec(t.Context(), `
UPDATE ingest.backup_state SET snapshot_at = now() - interval '50 hours', damaged_objects = 3;
INSERT INTO ingest.communities (retention_started_at, retention_due_at)
VALUES (now() - interval '7 hours', now() + interval '1 hour')`)
	require.NoError(t, err)
	reader := sdkmetric.NewManualReader()
	h.start("one", func(o *options) { o.meter = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("") })

	jobtest.Eventually(t, func() bool {
		var collected metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &collected))
		hours := map[string]int{}
		var damaged int64
		for _, m := range collected.ScopeMetrics[0].Metrics {
			if gauge, ok := m.Data.(metricdata.Gauge[float64]); ok {
				hours[m.Name] = int(gauge.DataPoints[0].Value / 3600)
			}
			if m.Name == "apiary_ingest_backup_damaged_objects" {
				damaged = m.Data.(metricdata.Gauge[int64]).DataPoints[0].Value
			}
		}
		return hours["apiary_ingest_backup_age"] == 50 && hours["apiary_ingest_retention_lag"] == 7 && damaged == 3
	}, waitTimeout, 10*time.Millisecond)
}

func TestConfig_RejectsInvalidSettings(t *testing.T) {
	t.Parallel()
	cfg := ingest.DefaultConfig()
	require.NoError(t, cfg.Validate())
	bad := ingest.Config{PresenceReplicas: 6, ExpiryInterval: -1}
	err := bad.Validate()
	require.ErrorContains(t, err, "presence-replicas must be at most 5")
	require.ErrorContains(t, err, "expiry-interval must be at least 0")
	_, err = ingest.New(bad, ingest.Deps{})
	require.ErrorContains(t, err, "configure ingest: ")
	_, err = ingest.New(cfg, ingest.Deps{})
	require.Error(t, err)
	cfg.JoinTerms = "Be kind."
	require.NoError(t, cfg.Validate(), "the all-in-one generates its key after validation")
	_, err = ingest.New(cfg, ingest.Deps{})
	require.ErrorContains(t, err, "configure ingest: join-terms, join-privacy and join-age-attestation require relay-key")
}

func TestMaintenance_UsesDatabaseClock(t *testing.T) {
	for name, off := range map[string]time.Duration{
		"replica clock ahead": 48 * time.Hour, "replica clock behind": -48 * time.Hour,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			r := h.start("one", func(o *options) {
				o.cfg.ExpiryInterval, o.cfg.MaxClockSkew = 20*time.Millisecond, 0
				o.now = func() time.Time { return time.Now().Add(off) }
			})
			community := h.createCommunity(r, "one.example", open)
			after := func(d time.Duration) string { return strconv.FormatInt(time.Now().Add(d).Unix(), 10) }
			reminder := func(d, due string) *ingestv1.Submission {
				return submitAs(community, event(t, "alice", nostrtest.Kind(nostr.KindReminder),
					nostrtest.Tag("d", d), nostrtest.Tag("not_before", due)), "alice")
			}
			c := h.openStream(r)
			c.mustAccept(reminder("soon", after(2*time.Second)), reminder("tomorrow", after(24*time.Hour)),
				submitAs(community, event(t, "alice", nostrtest.Tag("expiration", after(72*time.Hour))), "alice"))
			_, err := h.admin.Exec(t.Context(), `UPDATE ingest.events SET expires_at = $1 WHERE expires_at IS NOT NULL`,
				after(24*time.Hour))
			require.NoError(t, err)
			jobtest.Eventually(t, func() bool { return h.count(`SELECT count(*) FROM ingest.reminders`) == 1 }, waitTimeout,
				10*time.Millisecond)
			require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.reminders WHERE due_at > extract(epoch FROM now())`))
			require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.events WHERE expires_at IS NOT NULL`))
		})
	}
}

func TestMaintenance_DeletesOnlyExpiredRows(t *testing.T) {
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	h.openStream(r).mustAccept(submitAs(community, event(t, "owner", nostrtest.Kind(nostr.KindCreateChannel),
		nostrtest.Channel("hall"), nostrtest.Tag("name", "hall")), "owner"))
	tables := map[string]struct{ columns, values string }{
		"banned_pubkeys":   {"community_id, pubkey, decided_by", "community_id, hash, hash"},
		"channel_invites":  {"community_id, channel_id, code_hash, created_by", "community_id, id, hash, hash"},
		"commands":         {"community_id, id", "community_id, hash"},
		"invites":          {"community_id, code_hash, role, created_by", "community_id, hash, 'member', hash"},
		"message_requests": {"community_id, key, event_id", "community_id, hash, hash"},
		"timeouts":         {"community_id, pubkey, decided_by", "community_id, hash, hash"},
		"used_auth_events": {"community_id, event_id", "community_id, hash"},
		"credentials": {
			"community_id, id, secret_hash, issuer, name, scopes, channel_ids",
			"community_id, age, hash, hash, '', '{}', '{}'",
		},
		"device_logins": {
			"community_id, user_code, device_hash, name, network, recipient", "community_id, age, hash, '', '', hash",
		},
		"used_operator_auth_events": {"event_id", "hash"},
	}
	// At startup, the job "deadlines" would take an expiry in 9 days for a wrong clock's, and shorten it.
	require.NoError(t, jobtest.Settle(t))
	for table, row := range tables {
		_, err := h.admin.Exec(t.Context(), `INSERT INTO ingest.`+table+` (expires_at, `+row.columns+`)
SELECT now() - age::interval, `+row.values+`
FROM ingest.channels, unnest(ARRAY['1 day', '-9 days']) AS age, sha256(age::bytea) AS hash WHERE h = 'hall'`)
		require.NoError(t, err, table)
	}
	require.NoError(t, jobtest.Settle(t))
	for table := range tables {
		rows := `SELECT count(*) FROM ingest.` + table + ` WHERE expires_at `
		require.Zero(t, h.count(rows+`< now()`), table)
		require.Equal(t, 1, h.count(rows+`BETWEEN now() + '8 days' AND now() + '10 days'`), table)
	}
}
