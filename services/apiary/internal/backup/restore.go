package backup

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	auditservice "github.com/apiary-relay/apiary/services/audit"
)

// cleanupTimeout limits the removal of a failed restore's objects.
const cleanupTimeout = 30 * time.Second

const (
	// The tables grow without new statistics, so foreign key checks must not be planned as scans.
	sqlSetUpRestore = `
SET LOCAL apiary.restoring = 'on'; SET LOCAL enable_seqscan = off; SET LOCAL synchronous_commit = on`

	// Returns a new ID, whether community $1 still has data, and one of the hosts $2 that is taken.
	sqlConflicts = `
SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint,
    EXISTS (SELECT FROM ingest.communities WHERE uuid = $1)
        OR EXISTS (SELECT FROM ingest.community_deletions JOIN commitlog.purges USING (community_id) WHERE uuid = $1),
    (SELECT min(host) FROM ingest.community_hosts WHERE host = ANY ($2) AND (community_id IS NOT NULL
        OR NOT EXISTS (SELECT FROM ingest.community_deletions WHERE uuid = $1 AND host = ANY (hosts))))`

	// Registers the consumers that this relay runs without, so that the archive's rows can refer to them.
	sqlAddConsumers = `
WITH added AS (INSERT INTO commitlog.consumers (name) SELECT unnest($1::text[]) ON CONFLICT DO NOTHING RETURNING name)
SELECT array_agg(name) FROM added`

	// Appends of different communities share a statement, so a wrong head would also fail those of others.
	sqlLogIsSound = `
SELECT EXISTS (SELECT FROM commitlog.heads h WHERE community_id = $1 AND seq BETWEEN 0 AND $2 AND version <= $2
    AND NOT EXISTS (SELECT FROM ingest.events WHERE community_id = $1 AND seq > h.seq)
    AND NOT EXISTS (SELECT FROM commitlog.entries WHERE community_id = $1 AND seq > h.seq)
    AND NOT EXISTS (SELECT FROM commitlog.cursors WHERE community_id = $1 AND seq NOT BETWEEN 0 AND h.seq))`

	sqlIndexTags = `
INSERT INTO ingest.event_tags (key, ord, community_id, seq, kind)
SELECT unnest(tag_keys), ord, community_id, seq, kind FROM ingest.events
WHERE community_id = $1 AND seq BETWEEN $2 AND $3`

	sqlReserveObject = `INSERT INTO media.garbage (object_key, due_at, history) VALUES ($1, now(), commitlog.history())`

	sqlAnalyze = `ANALYZE ingest.events, ingest.event_tags`

	// The original may have assigned the next numbers already, so none of its positions may apply.
	sqlStartEpoch = `
UPDATE commitlog.heads SET history = hashtextextended(gen_random_uuid()::text, 0) WHERE community_id = $1`

	// Search starts at the head, because its rebuild covers every earlier event. So does a consumer that
	// the source did not have. A recent moved_at keeps commitlog.Trim from expiring an old backlog.
	sqlResumeCursors = `
WITH unwanted AS (
    DELETE FROM commitlog.cursors WHERE community_id = $1
        AND consumer IN (SELECT name FROM commitlog.consumers WHERE NOT wants_envelopes))
INSERT INTO commitlog.cursors AS c (community_id, consumer, seq)
SELECT $1, k.name, h.seq FROM commitlog.consumers k, commitlog.heads h WHERE k.wants_envelopes AND h.community_id = $1
ON CONFLICT (community_id, consumer) DO UPDATE
SET seq = CASE WHEN c.consumer = 'search' THEN excluded.seq ELSE c.seq END,
    moved_at = clock_timestamp() - interval '1 minute'`

	// The audit service creates an empty relay-wide log when it starts.
	sqlClearRelayLog = `
WITH state AS (SELECT NOT EXISTS (SELECT FROM audit.checkpoints WHERE community_id = 0) AS empty),
cleared AS (DELETE FROM audit.logs USING state WHERE community_id = 0 AND empty)
SELECT empty FROM state`

	sqlInsertHosts = `
INSERT INTO ingest.community_hosts (host, community_id, is_primary)
SELECT host, $1, n = 1 FROM unnest($2::text[]) WITH ORDINALITY AS q (host, n)`

	// Moves sequence $1 past $2. The margin keeps it from moving back behind concurrent inserts.
	sqlAdvanceSequence = `
SELECT setval($1::text, $2::bigint + 10000) WHERE $2 > coalesce(pg_sequence_last_value($1::text), 0)`

	sqlAdoptClockErrors = `
INSERT INTO public.apiary_clock_errors AS e SELECT * FROM json_populate_recordset(NULL::public.apiary_clock_errors, $1)
ON CONFLICT (hours_behind) DO UPDATE
SET first_shown = least(e.first_shown, excluded.first_shown), last_shown = greatest(e.last_shown, excluded.last_shown)`

	// The trash's period starts again, as after a legal hold, and each item keeps its time of deletion.
	// The archive's time $2 and the confirmed time keep a clock that is behind from shortening it.
	sqlRestartTrash = `
UPDATE ingest.communities
SET hold_changed_at = greatest(clock_timestamp(), $2, (SELECT confirmed_at FROM public.apiary_clock)) WHERE id = $1`

	// The operator may be restoring in order to undo the removal that follows a ban.
	sqlDelayRemovals = `
UPDATE ingest.banned_pubkeys SET kept_since = greatest(clock_timestamp(), $2,
    (SELECT confirmed_at FROM public.apiary_clock))
WHERE community_id = $1 AND kept_since IS NOT NULL`

	// The operator may be restoring in order to undo a retention policy.
	sqlDelayRetention = `
UPDATE ingest.communities SET retention_due_at = clock_timestamp() + interval '1 day'
WHERE id = $1 AND retention_due_at IS NOT NULL`
)

// Select limits a restore to the community that had the given hostname.
func (m *Manifest) Select(host string) error {
	i := slices.IndexFunc(m.Communities, func(c Community) bool { return slices.Contains(c.Hosts, host) })
	if i < 0 {
		return fault.New(fault.NotFound, "the archive has no community with the host "+host)
	}
	m.Communities = m.Communities[i : i+1]
	m.Full = false
	m.RetiredHosts = nil
	return nil
}

// Beside makes Restore add copies that can exist beside the originals, if they have other hostnames.
// A copy gets a new UUID and a new audit log. It has nothing that would act on the outside world in
// the original's name, such as workflows. It is archived, because it has the access that was revoked since.
func (a *Archive) Beside() {
	a.beside = true
	a.Full = false
	a.RetiredHosts = nil
}

// restore is the state of one call to Restore, or of the target of a Move.
type restore struct {
	*Relay

	archive *Archive
	tx      pgx.Tx
	targets map[string]Community // by the UUID in the archive
	added   []string             // see sqlAddConsumers

	converts   bool        // whether the archive's rows need a conversion
	unreviewed []Community // those that have a journal
	lost       []*lostActs
}

// Restore adds the communities in the archive's manifest to the relay, in one transaction. It fails
// if one of them or one of their hostnames exists. Before it commits, it reads back all rows and
// objects, and verifies the events and the audit logs.
//
// Each community gets a new ID, so that no cached grant, pending purge or object deletion of an
// earlier copy applies to it.
func (r *Relay) Restore(ctx context.Context, a *Archive) error {
	s := &restore{Relay: r, archive: a, targets: map[string]Community{}}
	if err := s.prepare(ctx); err != nil {
		return err
	}
	if err := s.confirmMissingJournals(ctx); err != nil {
		return fmt.Errorf("%w; nothing was restored", err)
	}
	err := r.inTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		s.tx = tx
		if err := s.run(ctx); err != nil {
			s.removeObjects(ctx)
			return fmt.Errorf("%w; nothing was restored", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	// Queries should not have to wait for autovacuum to get good plans.
	if _, err := r.DB.Exec(ctx, sqlAnalyze); err != nil {
		r.Warnf("update planner statistics: %v", err)
	}
	return nil
}

// prepare checks for conflicts and assigns IDs.
func (s *restore) prepare(ctx context.Context) error {
	version, err := s.schema(ctx)
	if err != nil {
		return err
	}
	if s.archive.Schema > version {
		return fmt.Errorf("the archive has schema version %d, but this program reads versions up to %d; "+
			"restore it with the version of apiary that wrote it", s.archive.Schema, version)
	}
	for _, c := range s.archive.Communities {
		original := c.UUID
		if s.archive.beside {
			c.UUID = uuid.New().String()
		}
		if c.ID, err = s.newID(ctx, c); err != nil {
			return err
		}
		s.targets[original] = c
	}
	return s.checkTargetKeys(ctx)
}

// newID returns an ID for a community, unless it conflicts with one that the relay has.
func (r *Relay) newID(ctx context.Context, c Community) (id tenant.ID, err error) {
	var exists bool
	var taken *string
	switch err := r.DB.QueryRow(ctx, sqlConflicts, c.UUID, c.Hosts).Scan(&id, &exists, &taken); {
	case err != nil:
		return 0, fmt.Errorf("check for existing communities: %w", err)
	case exists:
		return 0, fault.New(fault.Conflict, "the community "+c.Hosts[0]+" already exists; "+
			"delete it and wait for the deletion to complete, or restore a copy with --beside")
	case taken != nil:
		return 0, fault.New(fault.Conflict,
			"the host "+*taken+" belongs to another community; delete that one and release the host, or restore with --as")
	}
	return id, nil
}

// begin prepares the transaction for loading rows.
func (s *restore) begin(ctx context.Context) error {
	if _, err := s.tx.Exec(ctx, sqlSetUpRestore); err != nil {
		return err
	}
	if err := s.tx.QueryRow(ctx, sqlAddConsumers, consumers).Scan(&s.added); err != nil {
		return fmt.Errorf("register consumers: %w", err)
	}
	return nil
}

func (s *restore) run(ctx context.Context) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	for _, t := range tables {
		if err := t.checkColumns(ctx, s.tx, s.archive.Columns[t.Name]); err != nil {
			return err
		}
	}
	if err := s.rewindClock(ctx); err != nil {
		return err
	}
	if s.archive.Full {
		var empty bool
		if err := s.tx.QueryRow(ctx, sqlClearRelayLog).Scan(&empty); err != nil {
			return fmt.Errorf("check the relay-wide audit log: %w", err)
		}
		if empty {
			s.targets[relayLog.UUID] = relayLog
		} else {
			s.Warnf("skipping the relay-wide audit log, because this relay has its own")
		}
	}
	s.converts = len(schema.Conversions(s.archive.Schema)) > 0
	if err := s.archive.walk(func(e entry) error { return s.visit(ctx, e) }); err != nil {
		return err
	}
	for original, c := range s.targets {
		c.UUID = original
		if err := s.verify(ctx, c); err != nil {
			return fmt.Errorf("verify %s: %w", c.Hosts[0], err)
		}
		if c.ID == relayLog.ID {
			continue
		}
		if err := s.warnOfEscrowSecrets(ctx, s.tx, &s.archive.Manifest, c.ID); err != nil {
			return err
		}
		if err := s.adoptWorkflowSecrets(ctx, c); err != nil {
			return err
		}
		if err := s.warnOfOtherEscrowSecrets(ctx, c); err != nil {
			return err
		}
		if _, err := s.tx.Exec(ctx, sqlIndexTags, c.ID, 0, maxSequence); err != nil {
			return fmt.Errorf("index tags: %w", err)
		}
		if err := s.convert(ctx, c); err != nil {
			return err
		}
		if _, err := s.tx.Exec(ctx, sqlRestartTrash, c.ID, s.archive.Time); err != nil {
			return fmt.Errorf("restart the trash's period: %w", err)
		}
		if _, err := s.tx.Exec(ctx, sqlDelayRemovals, c.ID, s.archive.Time); err != nil {
			return fmt.Errorf("delay the removal of banned members: %w", err)
		}
		tag, err := s.tx.Exec(ctx, sqlDelayRetention, c.ID)
		if err != nil {
			return fmt.Errorf("delay retention: %w", err)
		}
		if tag.RowsAffected() > 0 {
			s.Warnf("the retention policy of %s applies again in 24 hours", c.Hosts[0])
		}
	}
	if err := s.review(ctx); err != nil {
		return err
	}
	if err := s.adoptKeys(ctx); err != nil {
		return err
	}
	if err := s.activate(ctx, audit.BackupRestored); err != nil {
		return fmt.Errorf("activate communities: %w", err)
	}
	if p := s.archive.Replay; p != nil {
		if err := s.queueReplays(ctx, s.tx, p, s.lost); err != nil {
			return err
		}
	}
	if s.archive.SaveKeys == nil {
		return nil
	}
	return s.archive.SaveKeys()
}

// rewindClock makes the time of the archive the confirmed time, unless the relay has a community from before
// then. Nothing confirms a new server's clock, which could be years ahead.
func (s *restore) rewindClock(ctx context.Context) error {
	const sql = `SELECT EXISTS (SELECT FROM ingest.communities WHERE created_at <= $1)`
	var isOlder bool
	if err := s.tx.QueryRow(ctx, sql, s.archive.Time).Scan(&isOlder); err != nil || isOlder {
		return err
	}
	// Not in the restore's transaction, which would lock the row against ingest until its end.
	if err := clock.Rewind(ctx, s.DB, s.archive.Time); err != nil {
		return err
	}
	reading, err := clock.Read(ctx, s.DB)
	if err == nil && reading.Offset() > clock.Tolerance {
		s.Warnf(`deletion by age continues from the time of the archive; if the clock of Postgres, %s, is right, `+
			`run "apiary clock confirm YYYY-MM-DD" with today's date`, reading.Wall.UTC().Format(time.RFC3339))
	}
	return err
}

// visit loads an entry, and names it in an error that it has caused.
func (s *restore) visit(ctx context.Context, e entry) error {
	if _, selected := s.targets[e.uuid]; selected && e.dir == objectsDir {
		if err := s.reviewEarly(ctx); err != nil {
			return err
		}
	}
	if err := s.load(ctx, e); err != nil {
		return fmt.Errorf("restore %q: %w", path.Join(e.uuid, e.dir, e.name), err)
	}
	return nil
}

func (s *restore) load(ctx context.Context, e entry) error {
	c, selected := s.targets[e.uuid]
	group := path.Dir(e.name)
	i := slices.IndexFunc(tables, func(t table) bool { return t.Name == group })
	switch {
	case !selected:
		return nil
	case c.ID == relayLog.ID && !strings.HasPrefix(group, "audit") && group != auditRecords: // it has only an audit log
	case e.dir == rowsDir && i >= 0 && s.archive.beside && tables[i].exclusive():
		return nil
	case e.dir == rowsDir && i >= 0 && len(s.archive.Columns[group]) > 0:
		if group == communitiesTable {
			e.data = bytes.ReplaceAll(e.data, []byte(e.uuid), []byte(c.UUID))
		}
		return tables[i].load(ctx, s.tx, c, s.archive.Columns[group], e.data)
	case e.dir == objectsDir && fs.ValidPath(e.name):
		// If this process crashes, the collector resumes and deletes the object.
		key := c.objectPrefix() + e.name
		if _, err := s.DB.Exec(ctx, sqlReserveObject, key); err != nil {
			return err
		}
		if err := s.Objects.Put(ctx, key, s.archive.tar, e.size); err != nil {
			return err
		}
		_, err := s.tx.Exec(ctx, `DELETE FROM media.garbage WHERE object_key = $1`, key)
		return err
	}
	return errors.New("unexpected entry")
}

func (s *restore) verify(ctx context.Context, c Community) error {
	for _, t := range tables {
		columns := s.archive.Columns[t.Name]
		if len(columns) == 0 { // a table that is newer than the archive has no columns
			continue
		}
		if s.archive.beside && (t.exclusive() || t.Name == communitiesTable) {
			continue
		}
		if t.Lingers {
			t.Where += " AND xmin = pg_current_xact_id()::xid"
		}
		var got digest
		if err := t.dump(ctx, s.tx, c, columns, &got); err != nil {
			return err
		}
		if want := s.archive.digests[path.Join(c.UUID, rowsDir, t.Name)]; got != want {
			return fmt.Errorf("%s has %d rows with checksum %x, but the archive has %d with checksum %x",
				t.Name, got.Rows, got.Sum, want.Rows, want.Sum)
		}
	}
	if err := s.checkLog(ctx, c); err != nil {
		return err
	}
	if err := s.verifyObjects(ctx, c); err != nil {
		return err
	}
	if err := s.verifyEvents(ctx, c); err != nil {
		return err
	}
	secret, _ := hex.DecodeString(s.archive.Keys[AuditKey]) // a malformed key fails the signature check
	signed, err := auditservice.VerifyLog(ctx, s.tx, secret, c.ID)
	if errors.Is(err, auditservice.ErrCorrupt) {
		return s.damaged(err)
	}
	if err == nil && !signed {
		s.Warnf("the audit chain of %s is intact, but the archive lacks the audit key that signed it", c.Hosts[0])
	}
	return err
}

func (s *restore) checkLog(ctx context.Context, c Community) error {
	var sound bool
	if err := s.tx.QueryRow(ctx, sqlLogIsSound, c.ID, maxSequence).Scan(&sound); err != nil {
		return fmt.Errorf("check the log: %w", err)
	}
	if !sound && c.ID != relayLog.ID {
		return corrupt(errors.New("the log's head does not match its entries and cursors"))
	}
	return nil
}

// activate connects the verified rows to the state that all communities share, and audits the action.
func (s *restore) activate(ctx context.Context, action audit.Action) error {
	b := &pgx.Batch{}
	b.Queue(`DELETE FROM commitlog.consumers WHERE name = ANY ($1)`, s.added)
	for _, c := range s.targets {
		if c.ID == relayLog.ID {
			continue
		}
		if err := commitlog.QueueAudit(b, auditRecord(c, action, s.archive.Time)); err != nil {
			return err
		}
		b.Queue(`DELETE FROM ingest.community_deletions WHERE uuid = $1`, c.UUID)
		b.Queue(`DELETE FROM ingest.community_hosts WHERE host = ANY ($1) AND community_id IS NULL`, c.Hosts)
		b.Queue(sqlInsertHosts, c.ID, c.Hosts)
		if s.archive.beside {
			b.Queue(`UPDATE ingest.communities SET archived_at = coalesce(archived_at, now()) WHERE id = $1`, c.ID)
			b.Queue(`DELETE FROM ingest.replays WHERE community_id = $1 AND act ->> 'kind' = $2`, c.ID, journal.Reopen)
		}
		b.Queue(sqlStartEpoch, c.ID)
		b.Queue(sqlResumeCursors, c.ID)
		b.Queue(`SELECT search.request_rebuild($1)`, c.ID)
	}
	for _, name := range sequences {
		b.Queue(sqlAdvanceSequence, name, s.archive.Sequences[name])
	}
	s.archive.queueKeyStates(b)
	b.Queue(sqlAdoptClockErrors, s.archive.ClockErrors)
	b.Queue(`INSERT INTO ingest.community_hosts SELECT unnest($1::text[]) ON CONFLICT DO NOTHING`, s.archive.RetiredHosts)
	return s.tx.SendBatch(ctx, b).Close()
}

// removeObjects deletes what a failed restore wrote. The media service collects anything it misses.
// No copy of the database can refer to these objects, because their communities' IDs are new.
func (s *restore) removeObjects(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if s.Collector().CheckShared(ctx) != nil {
		return
	}
	for _, c := range s.targets {
		for key, err := range s.Objects.List(ctx, path.Clean(c.objectPrefix())) {
			if err != nil || s.Objects.Delete(ctx, key) != nil {
				return
			}
		}
	}
}
