package backup

import (
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

const (
	sqlRelay = `
SELECT now(), commitlog.history()::text,
    ARRAY(SELECT host FROM ingest.community_hosts h LEFT JOIN ingest.communities c ON c.id = h.community_id
        WHERE $1 AND (c.id IS NULL OR c.deleting_at IS NOT NULL)),
    (SELECT json_object_agg(name, pg_sequence_last_value(name)) FROM unnest($2::text[]) name),
    (SELECT coalesce(json_agg(e), '[]') FROM public.apiary_clock_errors e)`

	// The hostnames of the community c, the primary one first.
	sqlHosts = `ARRAY(SELECT host FROM ingest.community_hosts WHERE community_id = c.id ORDER BY is_primary DESC, host)`

	// Returns the fields of Community. One that has moved belongs in the backups of its new cell.
	sqlCommunities = `
SELECT c.id, c.uuid::text, ` + sqlHosts + `,
    (SELECT count(*) FROM ingest.events WHERE community_id = c.id AND seq >= 0),
    (SELECT count(*) FROM media.blobs WHERE community_id = c.id),
    (SELECT count(*) FROM media.repositories WHERE community_id = c.id AND public.whole_community(community_id))
FROM ingest.communities c
WHERE c.deleting_at IS NULL
    AND NOT EXISTS (SELECT FROM commitlog.departures WHERE community_id = c.id AND state = 'moved')
    AND ($1 = '' OR c.id = (SELECT community_id FROM ingest.community_hosts WHERE host = $1))
ORDER BY c.id`
)

// Backup writes a snapshot of the community with the given normalized hostname, or of all
// communities if host is empty. keys becomes Manifest.Keys. Unless it is nil, it must hold every
// key that the database records as current.
func (r *Relay) Backup(
	ctx context.Context, out io.Writer, to []age.Recipient, host string, keys map[string]string,
) (_ *Manifest, err error) {
	m := &Manifest{Keys: keys, Full: host == "", Columns: map[string][]string{}}
	if m.Schema, err = r.schema(ctx); err != nil {
		return nil, err
	}
	return m, r.inTx(ctx, snapshotOptions, func(tx pgx.Tx) error {
		if err := m.describe(ctx, tx, host); err != nil {
			return err
		}
		if err := m.checkBackupKeys(); err != nil {
			return err
		}
		var only tenant.ID
		if !m.Full {
			only = m.Communities[0].ID
		}
		if err := r.warnOfEscrowSecrets(ctx, tx, m, only); err != nil {
			return err
		}
		// A database with a full disk must still be able to be backed up.
		if err := r.recordBackup(ctx, m); err != nil {
			r.Warnf("the backup is not recorded in the audit log: %v", err)
		}
		// This transaction keeps object deletion paused after the snapshot. It is idle, and so has no
		// snapshot of its own. A session lock would not work through a transaction pooler.
		return r.inTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(pgx.Tx) error {
			return writeArchive(out, to, m, func(w *writer) error { return r.writeCommunities(ctx, tx, w, m) })
		})
	})
}

// Begin records that a backup of all communities is unfinished, until Confirm is called. "apiary doctor" then
// reports a backup that has failed or was killed. Begin also works on a newer schema, which Backup refuses.
// A failure is only a warning, because a database with a full disk must still be backed up.
func (r *Relay) Begin(ctx context.Context) {
	if _, err := r.DB.Exec(ctx, `UPDATE ingest.backup_state SET unfinished = true, failure = ''`); err != nil {
		r.Warnf("monitoring will not notice if this backup fails: %v", err)
	}
}

// failTimeout limits Fail, which also runs after the backup was canceled.
const failTimeout = 5 * time.Second

// Fail records the first 1,000 characters of the error that ended a backup after Begin, for "apiary doctor". A
// failure is only a warning.
func (r *Relay) Fail(ctx context.Context, cause error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), failTimeout)
	defer cancel()
	text := strings.Join(strings.Fields(fmt.Sprintf("%.1000s", strings.ToValidUTF8(cause.Error(), ""))), " ")
	if _, err := r.DB.Exec(ctx, `UPDATE ingest.backup_state SET failure = $1 WHERE unfinished`, text); err != nil {
		r.Warnf(`"apiary doctor" will not show why this backup failed: %v`, err)
	}
}

// Only a backup of all communities shows that earlier damage has been repaired.
const sqlConfirm = `
UPDATE ingest.backup_state SET snapshot_at = greatest(snapshot_at, CASE WHEN $2 THEN $1::timestamptz END),
    unfinished = unfinished AND NOT $2, damaged_objects = greatest($3, CASE WHEN NOT $2 THEN damaged_objects END)`

// Confirm records that the archive of m has been stored, and its damage. That resets ingest's backup
// age metric, if the archive has all communities. A failure is only a warning.
func (r *Relay) Confirm(ctx context.Context, m *Manifest) {
	if _, err := r.DB.Exec(ctx, sqlConfirm, m.Time, m.Full, len(m.Damaged)); err != nil {
		r.Warnf("the backup is complete, but monitoring will report it as overdue: %v", err)
	}
}

func (m *Manifest) describeRelay(ctx context.Context, tx pgx.Tx) error {
	err := tx.QueryRow(ctx, sqlRelay, m.Full, sequences).
		Scan(&m.Time, &m.History, &m.RetiredHosts, &m.Sequences, &m.ClockErrors)
	if err != nil {
		return fmt.Errorf("read relay state: %w", err)
	}
	return m.readKeyStates(ctx, tx)
}

func (m *Manifest) describe(ctx context.Context, tx pgx.Tx, host string) (err error) {
	if err := m.describeRelay(ctx, tx); err != nil {
		return err
	}
	rows, _ := tx.Query(ctx, sqlCommunities, host) // CollectRows reports the error
	if m.Communities, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Community]); err != nil {
		return fmt.Errorf("list communities: %w", err)
	}
	if len(m.Communities) == 0 && !m.Full {
		return fault.New(fault.NotFound, "no community has the host "+host)
	}
	for _, t := range tables {
		if m.Columns[t.Name], err = t.columns(ctx, tx); err != nil {
			return fmt.Errorf("list columns of %s: %w", t.Name, err)
		}
	}
	return nil
}

func (r *Relay) recordBackup(ctx context.Context, m *Manifest) error {
	return postgres.InTx(ctx, r.DB, pgx.TxOptions{}, func(tx pgx.Tx) error {
		for _, c := range m.Communities {
			if err := commitlog.AppendAudit(ctx, tx, auditRecord(c, audit.BackupStarted, m.Time)); err != nil {
				return err
			}
		}
		return nil
	})
}

// writeCommunities commits the snapshot before it copies any object. An open snapshot keeps every
// version of commitlog.heads, which slows all reads and writes.
func (r *Relay) writeCommunities(ctx context.Context, snapshot pgx.Tx, w *writer, m *Manifest) (err error) {
	communities := m.Communities
	if m.Full {
		communities = append(slices.Clip(communities), relayLog)
	}
	objects := make([]inventory, len(communities))
	for i, c := range communities {
		if err := writeRows(ctx, snapshot, w, m, c); err != nil {
			return fmt.Errorf("back up %s: %w", c.Hosts[0], err)
		}
		if objects[i], err = readInventory(ctx, snapshot, c); err != nil {
			return err
		}
	}
	if err := snapshot.Commit(ctx); err != nil {
		return fmt.Errorf("end the snapshot: %w", err)
	}
	for i, c := range communities {
		if err := r.writeObjects(ctx, objects[i], w, m, c); err != nil {
			return fmt.Errorf("back up %s: %w", c.Hosts[0], err)
		}
	}
	return nil
}

func writeRows(ctx context.Context, tx pgx.Tx, w *writer, m *Manifest, c Community) error {
	for _, t := range tables {
		rows := w.rows(path.Join(c.UUID, rowsDir, t.Name))
		if err := t.dump(ctx, tx, c, m.Columns[t.Name], rows); err != nil {
			return err
		}
		if err := rows.flush(); err != nil {
			return err
		}
	}
	return nil
}

func (r *Relay) writeObjects(ctx context.Context, objects inventory, w *writer, m *Manifest, c Community) error {
	return objects.each(func(key, hash string) error {
		name := strings.TrimPrefix(key, c.objectPrefix())
		problem, err := r.readObject(ctx, key, hash, func(size int64, content io.Reader) error {
			return w.add(path.Join(c.UUID, objectsDir, name), size, content)
		})
		if err != nil || problem == "" {
			return err
		}
		m.Damaged = append(m.Damaged, Damage{Host: c.Hosts[0], Object: name, Problem: problem})
		return w.add(path.Join(c.UUID, damagedDir, name), int64(len(problem)), strings.NewReader(problem))
	})
}
