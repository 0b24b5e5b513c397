package audit

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"golang.org/x/mod/sumdb/tlog"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/auditlog"
	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/postgres"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

func TestAppend_RacingWritersAddEachRecordOnce(t *testing.T) {
	f := newFixture(t)
	var writers errgroup.Group
	for w := range 4 {
		writers.Go(func() (err error) {
			for i := 0; i < 100 && err == nil; i += 10 {
				err = f.store.Append(t.Context(), 1, slices.Repeat(records(50*w+i, 50*w+i+10), 2)...)
			}
			return err
		})
	}
	require.NoError(t, writers.Wait())
	require.Len(t, f.entries(1, ""), 250)
	require.Equal(t, 250, f.metric("apiary_audit_entries"))
	require.NoError(t, f.verify(auditlog.VerifyOptions{}))
}

// beforeStatement is a pgx.QueryTracer that blocks a pool's statements for as long as it runs.
type beforeStatement func()

func (b beforeStatement) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	b()
	return ctx
}

func (beforeStatement) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// One replica freezes before each of its statements in turn, while another extends the log.
func TestAppend_FrozenReplicaNeitherBlocksNorForks(t *testing.T) {
	f := newFixture(t)
	f.append(1, records(0, 3))
	var (
		size, countdown = 3, 0
		published       *auditlog.SignedCheckpoint
	)
	cfg := f.store.DB.Config()
	cfg.ConnConfig.Tracer = beforeStatement(func() {
		if countdown--; countdown == 0 {
			f.append(1, records(size+2, size+6))
			published = f.checkpoint(published)
		}
	})
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	defer pool.Close()
	frozen := &store.Store{DB: pool, Secret: f.store.Secret}
	for statement := 1; ; statement++ {
		countdown = statement
		require.NoError(t, frozen.Append(t.Context(), 1, records(size, size+4)...))
		if countdown > 0 {
			require.Greater(t, statement, 3, "the replica was never frozen mid-append")
			return
		}
		size += 6
		require.Len(t, f.entries(1, ""), size)
		require.NoError(t, f.verify(auditlog.VerifyOptions{Trusted: published}))
	}
}

func TestAppend_AcceptsAnyText(t *testing.T) {
	f := newFixture(t)
	const text = "\x00\xff<\u2028\"\\\n"
	r := store.NewRecord(text, map[string]string{text: text})
	r.ObjectType, r.ObjectId, r.Channel = text, text, text
	f.append(1, []store.Record{r})
	require.NoError(t, f.verify(auditlog.VerifyOptions{}))
}

func TestRole_CannotChangeHistory(t *testing.T) {
	f := newFixture(t)
	f.append(1, append(records(0, 3), store.NewRecord(auditlog.LogPruned, map[string]string{"before": "3"})))
	statements := []string{`SELECT audit.purge(1)`, `INSERT INTO audit.checkpoints (created_at) VALUES ('2000-01-01')`}
	for _, table := range []string{"audit.entries", "audit.checkpoints", "audit.logs"} {
		statements = append(statements, "DELETE FROM "+table, "TRUNCATE "+table, "UPDATE "+table+" SET community_id = 2")
	}
	for _, sql := range statements {
		_, err := f.store.DB.Exec(t.Context(), sql)
		require.True(t, postgres.IsDenied(err), "%s: %v", sql, err)
	}
	_, err := f.store.DB.Exec(t.Context(), `SELECT audit.prune(1)`)
	require.NoError(t, err)
	require.Equal(t, 4, f.count("audit.entries"), "recent entries were pruned")
}

func TestMaintain_DetectsDatabaseTampering(t *testing.T) {
	for name, tt := range map[string]struct{ sql, want string }{
		"change":   {`UPDATE audit.entries SET object_id = 'x' WHERE seq = 2`, "entry 2: modified"},
		"delete":   {`DELETE FROM audit.entries WHERE seq = 2`, "entry 2: missing"},
		"truncate": {`DELETE FROM audit.entries WHERE seq > 2`, "entry 3: missing"},
		"insert":   {sqlForgeEntry, "entry 5: not covered"},
		"reorder": {
			`UPDATE audit.entries SET seq = -seq WHERE seq IN (2, 3); UPDATE audit.entries SET seq = 5 + seq WHERE seq < 0`,
			"entry 2: modified",
		},
		"another community": {`UPDATE ingest.communities SET uuid = gen_random_uuid()`, "entry 0: modified"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.cfg.Retention = store.MinRetention
			f.append(1, records(0, 5))
			f.exec(tt.sql + `; UPDATE audit.checkpoints SET created_at = '2000-01-01'`)
			require.NoError(t, f.maintain(t.Context()))
			require.Equal(t, 1, f.metric("apiary_audit_corrupt_logs"))
			_, err := f.store.Verify(t.Context(), 1, time.Time{})
			require.ErrorContains(t, err, tt.want)
		})
	}
}

const sqlForgeEntry = `
INSERT INTO audit.entries VALUES (1, 5, now(), 'x', '', '', '', '', '', '{}', '', '', '', 'forged')`

// An attacker with full database access, but without the signing key, rolls the log back and
// recomputes its suffix.
func TestAppend_DoesNotEndorseRewrittenLog(t *testing.T) {
	f := newFixture(t)
	f.append(1, records(0, 3))
	f.append(1, records(3, 6))
	saved := f.checkpoint(nil)

	f.exec(`DELETE FROM audit.entries WHERE seq >= 3; DELETE FROM audit.checkpoints WHERE size > 3`)
	require.ErrorContains(t, f.verify(auditlog.VerifyOptions{Trusted: saved}), "entry 3: missing")
	f.append(1, records(10, 13))
	f.exec(`UPDATE audit.checkpoints SET note = $1 WHERE size = 6`, saved.Note) // the only signature available
	require.ErrorContains(t, f.verify(auditlog.VerifyOptions{}), "rewritten")

	f.append(1, records(6, 7))
	require.ErrorIs(t, f.verify(auditlog.VerifyOptions{}), auditlog.ErrResigned)
	require.Equal(t, 1, f.metric("apiary_audit_resigned_logs"))
	_, _, err := f.client(1, member).Checkpoint(t.Context(), saved)
	require.ErrorContains(t, err, "rewritten")
}

func TestCheckpoint_KeyRotation(t *testing.T) {
	f := newFixture(t)
	f.append(1, records(0, 3))
	saved := f.checkpoint(nil)
	f.store.Secret = []byte("new")
	_, _, err := f.client(1, member).Checkpoint(t.Context(), saved)
	require.ErrorContains(t, err, "the entries are consistent, but the signing key differs")
	f.append(1, records(3, 5))
	require.NoError(t, f.verify(auditlog.VerifyOptions{Trusted: saved, AcceptResigned: 3}))
}

func TestMaintain_PrunedLogStaysProvable(t *testing.T) {
	f := newFixture(t)
	f.append(1, records(0, 3))
	saved := f.checkpoint(nil)
	f.append(1, records(3, 7))
	f.exec(`UPDATE audit.checkpoints SET created_at = created_at - interval '31 days'`)
	f.append(1, records(7, 12))
	require.NoError(t, f.maintain(t.Context()))
	exported := f.entries(1, "")
	require.Len(t, exported, 12, "entries are kept by default")

	f.cfg.Retention = store.MinRetention
	for range 2 {
		require.NoError(t, f.maintain(t.Context()))
		require.Zero(t, f.metric("apiary_audit_corrupt_logs"))
		require.Equal(t, 6, f.count("audit.entries"), "five entries and log.pruned")
	}
	for _, from := range []int64{0, 9, 13} {
		require.NoError(t, f.verify(auditlog.VerifyOptions{From: from}))
	}
	head, err := f.checkpoint(saved).Open()
	require.NoError(t, err)
	for _, e := range exported {
		proof, err := f.client(1, member).InclusionProof(t.Context(), e.Seq, head.Size)
		require.NoError(t, err)
		require.NoError(t, tlog.CheckRecord(proof, head.Size, head.Root, e.Seq, e.Sum()))
	}
}

func TestMaintain_BackdatedCheckpointsDoNotPruneRecentEntries(t *testing.T) {
	f := newFixture(t)
	f.cfg.Retention = store.MinRetention
	f.append(1, slices.Insert(records(0, 5), 3, store.NewRecord("community.transferred", nil)))
	f.exec(`UPDATE audit.checkpoints SET created_at = '2000-01-01'`)
	require.NoError(t, f.maintain(t.Context()))
	require.Equal(t, "community.transferred", f.entries(1, "")[0].Action)
	require.NoError(t, f.verify(auditlog.VerifyOptions{}))
}

func TestEntries_FiltersAndPages(t *testing.T) {
	f := newFixture(t)
	all := records(0, 6)
	all[1].Actor, all[4].Actor, all[4].Channel, all[2].Action = member[:], member[:], "den", auditlog.EventCreated
	f.append(1, all)
	f.append(2, records(0, 9))
	for query, want := range map[string][]int64{
		"":                         {0, 1, 2, 3, 4, 5},
		"from=2&to=4":              {2, 3},
		"from=99":                  nil,
		"action=user.banned":       {0, 1, 3, 4, 5},
		"action=event.created":     {2},
		"actor=" + member.String(): {1, 4},
		"object=3":                 {3},
		"object=%00":               nil,
		"channel=den":              {4},
		"since=1970-01-01T00:00:03Z&until=1970-01-01T00:00:05Z": {3, 4},
	} {
		for _, order := range []string{"asc", "desc"} {
			var got []int64
			for _, e := range f.entries(1, query+"&limit=2&order="+order) {
				got = append(got, e.Seq)
			}
			require.Equal(t, want, got, "%s %s", query, order)
			slices.Reverse(want)
		}
	}

	// Spread the entries over several scan ranges, some of which have no match.
	f.exec(`UPDATE audit.entries SET seq = seq * 200000; UPDATE audit.checkpoints SET size = 1200000`)
	require.Len(t, f.entries(1, "actor="+member.String()), 2)
	require.Len(t, f.entries(1, "order=desc&actor="+member.String()), 2)
}

func TestAPI_RejectsBadRequests(t *testing.T) {
	f := newFixture(t)
	f.append(1, records(0, 3))
	for path := range strings.FieldsSeq(`entries?limit=0 entries?limit=5001 entries?cursor=-1 entries?order=up
		entries?actor=bob entries?since=today entries?acton=x entries?action=a&action=b entries?a;b checkpoint?x=1 proof
		proof?seq=1 proof?size=3 proof?seq=1&size=4 proof?seq=2&size=2 proof?seq=4&size=5 proof?old_size=0&size=3
		proof?old_size=3&size=2 proof?old_size=1&size=4 proof?seq=1&old_size=1&size=3`) {
		resp, err := f.client(1, admin).HTTP.Do(t.Context(), http.MethodGet, "/audit/"+path, nil, nil)
		require.NoError(t, err)
		require.Equal(t, http.StatusBadRequest, resp.StatusCode, "%s: %s", path, resp.Body)
	}
	err := f.client(1, member).HTTP.Call(t.Context(), http.MethodGet, "/audit/entries", nil, nil)
	require.ErrorContains(t, err, "only owners and admins")
}

func TestConsume_SkipsUnauditedKindsAndRedeliveries(t *testing.T) {
	f := newFixture(t)
	var messages []*commitlog.Message
	for _, k := range []uint32{9, 20001, 22242, 39005} {
		messages = append(messages, &commitlog.Message{
			Key: fmt.Sprint("kind", k), Time: time.Now(),
			Envelope: &commonv1.Envelope{Header: &commonv1.Header{Community: 1, Kind: k}},
		})
	}
	for range 2 {
		require.NoError(t, f.consume(t.Context(), messages))
	}
	entries := f.entries(1, "")
	require.Len(t, entries, 1)
	require.Equal(t, map[string]string{"kind": "9"}, entries[0].Details)
}

func TestRun_CorruptLogDelaysOnlyItsOwnRecords(t *testing.T) {
	f := newFixture(t)
	f.append(1, records(0, 5))
	f.exec(sqlForgeEntry)
	require.NoError(t, pgx.BeginFunc(t.Context(), f.superuser, func(tx pgx.Tx) error {
		return commitlog.AppendAudit(t.Context(), tx,
			&busv1.AuditRecord{Community: 1, Action: "member.added"}, &busv1.AuditRecord{Community: 2, Action: "member.added"})
	}))
	var running errgroup.Group
	running.Go(func() error { return f.Run(t.Context(), func() {}) })
	t.Cleanup(func() { require.NoError(t, running.Wait()) })
	await := func(rows string, n int) {
		require.Eventually(t, func() bool { return f.count(rows) == n }, time.Minute, 20*time.Millisecond, rows)
	}
	await("commitlog.deliveries WHERE cardinality(items) = 1", 1)
	require.Len(t, f.entries(2, ""), 1)

	f.exec(`DELETE FROM audit.entries WHERE seq = 5; UPDATE commitlog.consumers SET dropped_batches = 1`)
	await("audit.entries WHERE action = 'member.added'", 2)
	await("audit.entries WHERE action = 'log.gap'", 3)
	require.NoError(t, f.verify(auditlog.VerifyOptions{}))
}

func TestPurge_DeletesOnlyDeletedCommunities(t *testing.T) {
	f := newFixture(t)
	f.append(1, records(0, 3))
	f.append(2, records(0, 3))
	f.exec(`UPDATE ingest.communities SET archived_at = now(), deleting_at = now() WHERE id = 2`)
	for _, p := range []commitlog.Purge{{Community: 1, PubKey: &member}, {Community: 2}} {
		for done := false; !done; {
			var err error
			done, err = f.purge(t.Context(), p)
			require.NoError(t, err)
		}
	}
	require.NoError(t, f.consume(t.Context(), []*commitlog.Message{
		{Key: "late", Time: time.Now(), Audit: &busv1.AuditRecord{Community: 2, Action: "community.deleted"}},
	}))
	for _, table := range []string{"audit.entries", "audit.checkpoints", "audit.logs"} {
		require.Zero(t, f.count(table+" WHERE community_id = 2"), table)
	}
	require.Len(t, f.entries(1, ""), 3)
	require.Len(t, f.entries(store.RelayLog, "action=community.deleted&object=2"), 1)
}

func TestRecordAccess_IsIdempotent(t *testing.T) {
	f := newFixture(t)
	req := &auditv1.RecordAccessRequest{Records: []*auditv1.AccessRecord{{
		Id: "a", Community: 1, Outcome: auditv1.Outcome_OUTCOME_FAILED, Transport: "http", Network: "192.0.2.1/32",
		Time: timestamppb.Now(), Count: 9,
	}}}
	for range 2 {
		_, err := f.RecordAccess(t.Context(), req)
		require.NoError(t, err)
	}
	entries := f.entries(1, "action=auth.failed&object=192.0.2.1/32")
	require.Len(t, entries, 1)
	require.Equal(t, map[string]string{"count": "9", "transport": "http"}, entries[0].Details)
	_, err := f.RecordAccess(t.Context(), &auditv1.RecordAccessRequest{Records: []*auditv1.AccessRecord{{Id: "b"}}})
	require.Equal(t, fault.Invalid, fault.ReasonOf(err))
}

func TestConfig_Validate(t *testing.T) {
	cfg := config.MustDefault(Config{})
	require.NoError(t, cfg.Validate())
	cfg.SigningKey, cfg.Retention = config.NewSecret("abcd"), time.Hour
	require.ErrorContains(t, cfg.Validate(), "64 hex digits")
	require.ErrorContains(t, cfg.Validate(), "at least 720h")
}
