package events

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// A conflict is a row left behind by an earlier copy of the event.
var sqlScheduleReminders = stmt.Exec3[[]int64, []int64, [][]byte](`
INSERT INTO ingest.reminders (community_id, due_at, id)
SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::bytea[]) ON CONFLICT DO NOTHING`)

var sqlCancelReminders = stmt.Exec3[[]int64, []int64, [][]byte](`
DELETE FROM ingest.reminders r
USING unnest($1::bigint[], $2::bigint[], $3::bytea[]) AS q (community_id, due_at, id)
WHERE r.ctid = (SELECT ctid FROM ingest.reminders WHERE community_id = q.community_id AND due_at = q.due_at
    AND id = q.id)`)

// sqlRemindCommunities returns the communities with due reminders, most overdue first. Archived
// communities are skipped. If anything is due, it looks at each community, so that the backlog of one
// does not hide the others.
var sqlRemindCommunities = stmt.Query2[int64, int, tenant.ID](`
SELECT c.id FROM ingest.communities c
CROSS JOIN LATERAL (
    SELECT due_at FROM ingest.reminders WHERE community_id = c.id AND due_at <= $1 ORDER BY due_at, id LIMIT 1
) AS oldest
WHERE c.archived_at IS NULL AND EXISTS (SELECT FROM ingest.reminders WHERE public.by_deadline(due_at) AND due_at <= $1)
ORDER BY oldest.due_at LIMIT $2`, stmt.Scans("communities"), stmt.Uses("reminders_due", "reminders_pkey"),
	stmt.WallClock("RearmReminders undoes an early reminder"), stmt.CrossesCommunities("reminders"))

type dueRemindersArgs struct {
	Community        tenant.ID
	Now              int64
	Limit            int
	MaxEmitBytes     int
	EnvelopeOverhead int
}

type dueRemindersRow struct {
	DueAt int64
	ID    []byte
	Size  int64
	Raw   commitlog.JSON
}

// sqlDueReminders returns due reminders. size includes @envelope_overhead bytes of envelope overhead,
// and is 0 if the event is deleted, expired or vanished. body is NULL in that case, and also once the
// running total exceeds @max_emit_bytes, except for the first event.
var sqlDueReminders = stmt.Query[dueRemindersArgs, dueRemindersRow](`
WITH due AS MATERIALIZED (
    SELECT due_at, id FROM ingest.reminders WHERE community_id = @community AND due_at <= @now ORDER BY due_at, id
        LIMIT @limit
), found AS (
    SELECT d.due_at, d.id, e.body, coalesce(e.size + @envelope_overhead, 0) AS size,
        sum(coalesce(e.size + @envelope_overhead, 0)) OVER (ORDER BY d.due_at, d.id ROWS UNBOUNDED PRECEDING) AS total
    FROM due d
    LEFT JOIN ingest.events_by_id(@community, d.id) AS e ON `+access.Live("@community", "e", "@now")+`
)
SELECT due_at, id, size, CASE WHEN total <= @max_emit_bytes OR total = size THEN body END AS raw FROM found
ORDER BY due_at, id`, stmt.Uses("reminders_pkey"))

// sqlRearm schedules the reminders again that were published before their time $1. One whose event is gone
// is dropped when it comes due.
var sqlRearm = stmt.Exec1[int64](`
INSERT INTO ingest.reminders (community_id, due_at, id)
SELECT e.community_id, e.due_at, e.id FROM commitlog.entries e
WHERE e.type = 'reminder' AND e.due_at > $1
    AND (SELECT c.deleting_at IS NULL FROM ingest.communities c WHERE c.id = e.community_id)
ON CONFLICT DO NOTHING`, stmt.Scans("entries"), stmt.WallClock("only adds rows"))

// RearmReminders schedules the reminders again that a clock which was ahead has published early.
var RearmReminders = clock.Statement(func(now time.Time) stmt.Command { return sqlRearm(now.Add(clock.Margin).Unix()) })

// reminderColumns holds ingest.reminders rows as array parameters.
type reminderColumns struct {
	communities, dueAt []int64
	ids                [][]byte
}

func (c *reminderColumns) add(community tenant.ID, dueAt int64, id []byte) {
	c.communities = append(c.communities, int64(community))
	c.dueAt = append(c.dueAt, dueAt)
	c.ids = append(c.ids, id)
}

// queueReminders schedules the reminders that are due in the future. One that is already due is
// published only once, like any new event.
func (t *transaction) queueReminders(b *pgx.Batch, accepted []*entry) {
	var c reminderColumns
	for _, e := range accepted {
		if e.DueAt > t.begunAt/1e6 {
			c.add(e.Community, e.DueAt, e.Event.ID[:])
		}
	}
	if len(c.ids) > 0 {
		sqlScheduleReminders(c.communities, c.dueAt, c.ids).Queue(b)
	}
}

// queueCancel unschedules the reminders among erased events.
func queueCancel(b *pgx.Batch, list []storedEvent) {
	var c reminderColumns
	for _, st := range list {
		if st.dueAt != 0 {
			c.add(st.community, st.dueAt, bytesOf(st.id))
		}
	}
	c.queueCancel(b)
}

func (c *reminderColumns) queueCancel(b *pgx.Batch) {
	if len(c.ids) > 0 {
		sqlCancelReminders(c.communities, c.dueAt, c.ids).Queue(b)
	}
}

// Remind republishes the reminders (NIP-ER) that are due at now, unchanged. It examines up to limit
// reminders per community, so more may remain if found is at least limit. A reminder is unscheduled
// in the transaction that logs it, so exactly one replica publishes it.
func (s *Store) Remind(ctx context.Context, now time.Time, limit int) (published, found int, err error) {
	communities, err := sqlRemindCommunities(now.Unix(), limit).All(ctx, s.Pool)
	for _, community := range communities {
		p, f, remindErr := s.remind(ctx, community, now, limit)
		published += p
		found += f
		err = errors.Join(err, remindErr)
	}
	if err != nil {
		return published, found, fmt.Errorf("publish reminders: %w", err)
	}
	return published, found, nil
}

// RemindsWithin reports whether Remind will have work within d.
func (s *Store) RemindsWithin(ctx context.Context, d time.Duration) (bool, error) {
	communities, err := sqlRemindCommunities(time.Now().Add(d).Unix(), 1).All(ctx, s.Pool)
	if err != nil {
		return false, fmt.Errorf("find reminders: %w", err)
	}
	return len(communities) > 0, nil
}

// remind publishes one batch of a community's reminders.
func (s *Store) remind(
	ctx context.Context, community tenant.ID, now time.Time, limit int,
) (published, found int, err error) {
	err = s.transact(ctx, func(t *transaction, tx *txn.Tx) error {
		published = 0
		found = 0
		switch err := tx.Enter(ctx, community); {
		case errors.Is(err, txn.ErrNoCommunity), err == nil && tx.CommunityState().Archived:
			return nil
		case err != nil:
			return err
		}
		var done reminderColumns
		args := dueRemindersArgs{
			Community: community, Now: now.Unix(), Limit: limit, MaxEmitBytes: policy.MaxEmitBytes,
			EnvelopeOverhead: policy.EnvelopeOverhead,
		}
		if err := sqlDueReminders(args).Each(ctx, tx.Conn, func(row dueRemindersRow) error {
			found++
			if row.Raw == nil && row.Size > 0 {
				return nil // over budget; leave it for the next call
			}
			done.add(community, row.DueAt, append([]byte(nil), row.ID...))
			if row.Raw == nil {
				return nil // the event is gone
			}
			return t.addDue(community, row.Raw, row.DueAt)
		}); err != nil {
			return err
		}
		published = len(t.due)
		b := &pgx.Batch{}
		done.queueCancel(b)
		return tx.Conn.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return 0, 0, err
	}
	return published, found, nil
}

func (t *transaction) addDue(community tenant.ID, raw []byte, dueAt int64) error {
	ev, err := wire.DecodeEvent(raw, wire.Limits{})
	if err != nil {
		return fmt.Errorf("decode reminder: %w", err)
	}
	e := &entry{ValidatedEvent: &policy.ValidatedEvent{Event: ev}, dueAt: dueAt}
	e.Community = community
	e.Raw = raw
	e.Principal = []nostr.PubKey{ev.PubKey}
	t.due = append(t.due, e)
	return nil
}
