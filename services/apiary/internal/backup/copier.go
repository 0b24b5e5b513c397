package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/model/audit"
)

const (
	eventsTable = "ingest.events"
	// rangeSize is the number of log positions that are compared and copied as a unit.
	rangeSize = 1024
)

const (
	sqlSnapshot = `SELECT pg_snapshot_xmin(pg_current_snapshot())::xid::text::bigint, commitlog.history()`

	// ord depends on an event's ID, and expires_at is the only column that is ever updated.
	sqlEventRanges = `
SELECT seq / $2, concat_ws(' ', count(*), sum(ord), sum(expires_at # ord))
FROM ingest.events WHERE community_id = $1 AND seq >= 0 GROUP BY 1`

	sqlDeleteRange = `DELETE FROM ingest.events WHERE community_id = $1 AND seq BETWEEN $2 AND $3`
)

// copier brings the target's copy of a community up to date, one snapshot of the source at a time.
//
// Events and objects are committed as they are copied, so that a later run can continue with them. No
// service reaches them without the other rows, which stay in one open transaction until the handover.
type copier struct {
	*Move

	target  *restore
	mirrors []*mirror
	queues  []table // whose rows get new IDs, and so can only be copied once
	// objects holds the names in the target's store. The value is set if the source still has them.
	objects map[string]bool
	// since is the oldest transaction that the previous snapshot did not see, in the given history.
	since, history int64
}

func newCopier(ctx context.Context, m *Move, tx pgx.Tx) (*copier, error) {
	archive := &Archive{Manifest: Manifest{Columns: map[string][]string{}, Keys: m.Keys}, digests: map[string]digest{}}
	c := &copier{Move: m, objects: map[string]bool{}}
	c.target = &restore{Relay: m.Target, archive: archive, tx: tx, targets: map[string]Community{m.to.UUID: m.to}}
	if err := c.target.begin(ctx); err != nil {
		return nil, err
	}
	for _, t := range tables {
		mirror, err := newMirror(ctx, tx, t)
		if err != nil {
			return nil, fmt.Errorf("describe %s: %w", t.Name, err)
		}
		if mirror.primaryKey == nil {
			c.queues = append(c.queues, t)
			continue
		}
		archive.Columns[t.Name] = mirror.names
		if t.Name != eventsTable {
			c.mirrors = append(c.mirrors, mirror)
		}
	}
	for key, err := range m.Target.Objects.List(ctx, path.Clean(m.to.objectPrefix())) {
		if err != nil {
			return nil, err
		}
		c.objects[strings.TrimPrefix(key, m.to.objectPrefix())] = false
	}
	return c, nil
}

// round copies the events and objects of a new snapshot, and its other rows with the given steps.
func (c *copier) round(ctx context.Context, steps ...func(ctx context.Context, snapshot pgx.Tx) error) error {
	return c.Source.inTx(ctx, snapshotOptions, func(tx pgx.Tx) error {
		var since, history int64
		if err := tx.QueryRow(ctx, sqlSnapshot).Scan(&since, &history); err != nil {
			return fmt.Errorf("take a snapshot: %w", err)
		}
		if c.history != 0 && c.history != history {
			return errors.New("the source's database has restarted or failed over")
		}
		objects, err := readInventory(ctx, tx, c.from)
		if err != nil {
			return err
		}
		if err := c.copyObjects(ctx, objects); err != nil {
			return fmt.Errorf("copy objects: %w", err)
		}
		if err := c.copyEvents(ctx, tx); err != nil {
			return fmt.Errorf("copy events: %w", err)
		}
		for _, step := range steps {
			if err := step(ctx, tx); err != nil {
				return err
			}
		}
		c.since = since
		c.history = history
		return nil
	})
}

// copyExistingObjects holds no snapshot while it copies, so that the rounds hold theirs only for the
// objects that are new.
func (c *copier) copyExistingObjects(ctx context.Context) error {
	var objects inventory
	if err := c.Source.inTx(ctx, snapshotOptions, func(tx pgx.Tx) (err error) {
		objects, err = readInventory(ctx, tx, c.from)
		return err
	}); err != nil {
		return err
	}
	return c.Source.inTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(pgx.Tx) error {
		return c.copyObjects(ctx, objects)
	})
}

func (c *copier) copyObjects(ctx context.Context, objects inventory) error {
	for name := range c.objects {
		c.objects[name] = false
	}
	return objects.each(func(key, hash string) error {
		name := strings.TrimPrefix(key, c.from.objectPrefix())
		_, copied := c.objects[name]
		c.objects[name] = true
		if copied {
			return nil
		}
		_, err := c.Source.readObject(ctx, key, hash, func(size int64, content io.Reader) error {
			return c.Target.Objects.Put(ctx, c.to.objectPrefix()+name, content, size)
		})
		return err
	})
}

// copyEvents replaces the ranges of the log that differ. That covers new, deleted and expired events
// alike, and whatever an earlier run left behind.
func (c *copier) copyEvents(ctx context.Context, snapshot pgx.Tx) error {
	var want, have map[int64]string
	var both errgroup.Group
	both.Go(func() (err error) {
		want, err = eventRanges(ctx, snapshot, c.from)
		return err
	})
	both.Go(func() (err error) {
		have, err = eventRanges(ctx, c.target.tx, c.to)
		return err
	})
	if err := both.Wait(); err != nil {
		return err
	}
	all := maps.Clone(want)
	maps.Copy(all, have)
	for _, n := range slices.Sorted(maps.Keys(all)) {
		if want[n] == have[n] {
			continue
		}
		if err := c.Target.inTx(ctx, pgx.TxOptions{}, func(tx pgx.Tx) error {
			return c.copyRange(ctx, snapshot, tx, n*rangeSize, (n+1)*rangeSize-1)
		}); err != nil {
			return err
		}
	}
	return nil
}

// eventRanges returns a fingerprint of each range of the log that has events.
func eventRanges(ctx context.Context, tx pgx.Tx, c Community) (map[int64]string, error) {
	ranges := map[int64]string{}
	var n int64
	var fingerprint string
	rows, _ := tx.Query(ctx, sqlEventRanges, c.ID, rangeSize) // ForEachRow reports the error
	_, err := pgx.ForEachRow(rows, []any{&n, &fingerprint}, func() error {
		ranges[n] = fingerprint
		return nil
	})
	return ranges, err
}

func (c *copier) copyRange(ctx context.Context, snapshot, tx pgx.Tx, first, last int64) error {
	if _, err := tx.Exec(ctx, sqlSetUpRestore); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, sqlDeleteRange, c.to.ID, first, last); err != nil {
		return err
	}
	events := eventRows
	part := events.filter(fmt.Sprintf("seq BETWEEN %d AND %d", first, last))
	if _, err := c.pipe(ctx, snapshot, tx, part, events, c.target.archive.Columns[eventsTable]); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, sqlIndexTags, c.to.ID, first, last)
	return err
}

// pipe inserts the source's rows of from into the target's table to, and returns their digest.
func (c *copier) pipe(ctx context.Context, snapshot, tx pgx.Tx, from, to table, columns []string) (digest, error) {
	var sum digest
	rows := &rowWriter{write: func(chunk *bytes.Buffer) error {
		_, _ = sum.Write(chunk.Bytes())
		return to.load(ctx, tx, c.to, columns, chunk.Bytes())
	}}
	err := from.dump(ctx, snapshot, c.from, columns, rows)
	if err == nil {
		err = rows.flush()
	}
	return sum, err
}

// copyAll fills the empty tables, and records the digests that the copy is verified against.
func (c *copier) copyAll(ctx context.Context, snapshot pgx.Tx) error {
	archive := c.target.archive
	var events digest
	err := eventRows.dump(ctx, snapshot, c.from, archive.Columns[eventsTable], &events)
	if err != nil {
		return err
	}
	archive.digests[path.Join(c.to.UUID, rowsDir, eventsTable)] = events
	for _, m := range c.mirrors {
		sum, err := c.pipe(ctx, snapshot, c.target.tx, m.table, m.table, m.names)
		if err != nil {
			return err
		}
		m.rows = sum.Rows
		archive.digests[path.Join(c.to.UUID, rowsDir, m.Name)] = sum
	}
	return nil
}

// copyChanges applies what has changed since the previous round. Deletions come first and in reverse
// order, so that neither foreign keys nor unique values are in the way.
func (c *copier) copyChanges(ctx context.Context, snapshot pgx.Tx) error {
	for _, m := range slices.Backward(c.mirrors) {
		if err := m.stage(ctx, c, snapshot); err != nil {
			return fmt.Errorf("find the changes in %s: %w", m.Name, err)
		}
	}
	for _, m := range c.mirrors {
		if err := m.apply(ctx, c); err != nil {
			return fmt.Errorf("apply the changes to %s: %w", m.Name, err)
		}
	}
	return nil
}

// copyQueues completes the last round, with the queues and the state that all communities share.
func (c *copier) copyQueues(ctx context.Context, snapshot pgx.Tx) error {
	for _, t := range c.queues {
		columns, err := t.columns(ctx, snapshot)
		if err == nil {
			_, err = c.pipe(ctx, snapshot, c.target.tx, t, t, columns)
		}
		if err != nil {
			return err
		}
	}
	const sql = `SELECT ` + sqlHosts + ` FROM ingest.communities c WHERE c.id = $1`
	if err := snapshot.QueryRow(ctx, sql, c.from.ID).Scan(&c.to.Hosts); err != nil {
		return fmt.Errorf("read hostnames: %w", err)
	}
	c.target.targets[c.to.UUID] = c.to
	return c.target.archive.describeRelay(ctx, snapshot)
}

// activate does everything on the target but the commit.
func (c *copier) activate(ctx context.Context) error {
	if err := c.target.checkLog(ctx, c.to); err != nil {
		return err
	}
	if err := c.target.activate(ctx, audit.CommunityMoved); err != nil {
		return err
	}
	var unused []string
	for name, used := range c.objects {
		if !used {
			unused = append(unused, c.to.objectPrefix()+name)
		}
	}
	b := &pgx.Batch{}
	b.Queue(`INSERT INTO media.garbage SELECT unnest($1::text[]), now()`, unused)
	b.Queue(`UPDATE commitlog.arrivals SET arrived = true WHERE community_id = $1`, c.to.ID)
	return c.target.tx.SendBatch(ctx, b).Close()
}
