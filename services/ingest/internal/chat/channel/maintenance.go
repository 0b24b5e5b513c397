package channel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Every replica runs these jobs. Each job rechecks its condition under the community lock, so only
// one replica acts.

// sweptCommunities is the number of communities that one call to SweepDeleted serves.
const sweptCommunities = 16

// notDeleting skips channel c if its community is being deleted. Its state is never signed, and would fill every page.
const notDeleting = `(SELECT k.deleting_at IS NULL FROM ingest.communities k WHERE k.id = c.community_id)`

var sqlChannelsDue = stmt.Query1[int, policy.ChannelKey](`
SELECT c.community_id AS community, c.h FROM ingest.channels c WHERE c.snapshot_due AND `+notDeleting+`
ORDER BY c.community_id, c.id LIMIT $1`,
	stmt.Uses("channels_snapshot_due"), stmt.CrossesCommunities("channels"))

var sqlIsSnapshotDue = stmt.Query2[tenant.ID, int64, bool](`
SELECT snapshot_due FROM ingest.channels WHERE community_id = $1 AND id = $2`)

var sqlChannelMembersDue = stmt.Query1[int, policy.ChannelKey](`
SELECT c.community_id AS community, c.h FROM ingest.channels c
WHERE c.members_due_at <= now() AND `+notDeleting+`
ORDER BY c.members_due_at LIMIT $1`, stmt.Uses("channels_members_due"), stmt.WallClock("only signs a list"),
	stmt.CrossesCommunities("channels"))

var sqlAreChannelMembersDue = stmt.Query2[tenant.ID, int64, bool](`
SELECT coalesce(members_due_at <= now(), false) FROM ingest.channels WHERE community_id = $1 AND id = $2`)

// A channel is not idle while it has a huddle.
var sqlIdleChannels = stmt.Query2[clock.Time, int, policy.ChannelKey](`
SELECT community_id AS community, h FROM ingest.channels c
WHERE archived_at IS NULL AND ttl_deadline <= $1
    AND NOT EXISTS (SELECT FROM ingest.huddles r
        WHERE r.community_id = c.community_id AND public.whole_community(r.community_id) AND c.id IN (r.channel_id,
            r.parent_id) OFFSET 0)
ORDER BY ttl_deadline LIMIT $2`, stmt.Uses("channels_ttl_deadline"), stmt.ScansCommunity("huddles"),
	stmt.CrossesCommunities("channels"))

// sqlLastActivity returns the time of the newest event that is not a system message or a state event.
// Only a few of those occur in a row, so the scan is short.
var sqlLastActivity = stmt.Query2[tenant.ID, int64, int64](`
SELECT coalesce(max(e.created_at), 0) FROM (VALUES (false), (true)) AS part (in_thread), LATERAL (
    SELECT created_at FROM ingest.events
    WHERE community_id = $1 AND channel_id = $2 AND in_thread = part.in_thread
        AND kind <> 40099 AND kind NOT BETWEEN 39000 AND 39009
    ORDER BY ord DESC LIMIT 1
) AS e`, stmt.Uses("events_channel"))

var sqlExtendDeadline = stmt.Exec3[tenant.ID, int64, time.Time](`
UPDATE ingest.channels SET ttl_deadline = $3 WHERE community_id = $1 AND id = $2`)

var sqlResetDeadlines = stmt.Exec2[time.Time, time.Time](`
UPDATE ingest.channels SET ttl_deadline = $2::timestamptz + make_interval(secs => ttl_seconds)
WHERE ttl_deadline > $1::timestamptz + make_interval(secs => ttl_seconds)`,
	stmt.Scans("channels"), stmt.WallClock("only moves a time back"))

// ResetDeadlines restarts the TTL of the channels whose deadline was set while the clock was ahead.
var ResetDeadlines = clock.Statement(func(now time.Time) stmt.Command {
	return sqlResetDeadlines(now.Add(clock.Margin), now)
})

var sqlArchiveChannel = stmt.Exec2[tenant.ID, int64](`
UPDATE ingest.channels SET archived_at = now() WHERE community_id = $1 AND id = $2`)

// deletedChannel is a channel whose events up to Ord remain to be erased.
type deletedChannel struct {
	Community tenant.ID
	ID, Ord   int64
}

type deletedChannelRow struct {
	deletedChannel
	FromTrash bool
}

// sqlDeletedChannels returns the oldest channel of each of $2 random communities.
var sqlDeletedChannels = stmt.Query2[clock.Time, int, deletedChannelRow](`
SELECT * FROM (
    SELECT DISTINCT ON (community_id + 0) community_id AS community, channel_id AS id, sweep_ord AS ord,
        `+events.ErasedByTrash+` AS from_trash
    FROM ingest.deleted_channels WHERE deleted_at < $1 ORDER BY community_id + 0, deleted_at
) AS oldest ORDER BY random() LIMIT $2`, stmt.Uses("deleted_channels_time"),
	stmt.CrossesCommunities("deleted_channels"))

type channelEventsArgs struct {
	deletedChannel
	Limit int
}

var sqlChannelEvents = stmt.Query[channelEventsArgs, events.Candidate](`
SELECT e.ord, e.seq, true AS covered FROM (VALUES (false), (true)) AS part (in_thread), LATERAL (
    SELECT ord, seq FROM ingest.events
    WHERE community_id = @community AND channel_id = @id AND in_thread = part.in_thread AND ord <= @ord
    ORDER BY ord DESC FETCH FIRST (@limit) ROWS WITH TIES
) AS e ORDER BY e.ord DESC FETCH FIRST (@limit) ROWS WITH TIES`, stmt.Uses("events_channel"))

type advanceSweepArgs struct {
	deletedChannel
	Next int64
}

// sqlAdvanceSweep changes no row if another replica has advanced the sweep.
var sqlAdvanceSweep = stmt.Exec[advanceSweepArgs](`
UPDATE ingest.deleted_channels SET sweep_ord = @next
WHERE community_id = @community AND channel_id = @id AND sweep_ord = @ord`)

// sqlChannelPositions positions in threads are deleted with their threads.
var sqlChannelPositions = stmt.Exec3[tenant.ID, int64, int](`
DELETE FROM ingest.read_positions WHERE ctid = ANY (ARRAY(
    SELECT p.ctid FROM ingest.read_positions p
    WHERE p.root_id = '' AND p.channel_id = $2 AND p.community_id > 0 AND p.community_id + 0 = $1::bigint LIMIT $3))`,
	stmt.Uses("read_positions_timeline"))

var sqlFinishSweep = stmt.Exec2[tenant.ID, int64](`
DELETE FROM ingest.deleted_channels WHERE community_id = $1 AND channel_id = $2 AND sweep_ord < 0`)

// modify runs fn under the community lock. It does nothing if the channel no longer exists
// or its community is being deleted.
func (s *Store) modify(ctx context.Context, key policy.ChannelKey, fn func(tx *txn.Tx, ch *Channel) error) error {
	return s.db.Transact(ctx, func(tx *txn.Tx) error {
		switch err := tx.Enter(ctx, key.Community); {
		case errors.Is(err, txn.ErrNoCommunity):
			return nil
		case err != nil:
			return err
		}
		ch, err := Load(ctx, tx, key.H, nostr.PubKey{})
		if err != nil || !ch.Exists {
			return err
		}
		return fn(tx, ch)
	})
}

// SignSnapshots signs the state of up to limit channels that changed while the relay had no key, whose tags an
// upgrade has changed, or whose pinned message was deleted. It returns the number of channels found.
func (s *Store) SignSnapshots(ctx context.Context, limit int) (int, error) {
	return s.signDue(ctx, sqlChannelsDue, sqlIsSnapshotDue, allParts, limit)
}

// SignMemberLists signs up to limit deferred member lists that are due and returns the number
// found.
func (s *Store) SignMemberLists(ctx context.Context, limit int) (int, error) {
	return s.signDue(ctx, sqlChannelMembersDue, sqlAreChannelMembersDue, membersPart, limit)
}

// signDue signs parts of each channel returned by findQuery for which isDueQuery still returns
// true.
func (s *Store) signDue(
	ctx context.Context, findQuery func(int) *stmt.Rows[policy.ChannelKey],
	isDueQuery func(tenant.ID, int64) *stmt.Rows[bool], parts snapshotParts, limit int,
) (int, error) {
	if !s.db.CanSign() {
		return 0, nil
	}
	keys, err := findQuery(limit).All(ctx, s.db.Pool)
	for _, key := range keys {
		err = errors.Join(err, s.modify(ctx, key, func(tx *txn.Tx, ch *Channel) error {
			if due, err := isDueQuery(tx.Community, ch.ID).One(ctx, tx.Conn); err != nil || !due {
				return err
			}
			if parts == allParts {
				if err := refreshPins(ctx, tx, ch); err != nil {
					return err
				}
			}
			replaced, err := emitKeyNotices(ctx, tx, ch)
			if err != nil {
				return err
			}
			if replaced && ch.Type == Direct { // its metadata lists the participants
				return emitSnapshotNow(ctx, tx, ch, allParts)
			}
			return emitSnapshotNow(ctx, tx, ch, parts)
		}))
	}
	if err != nil {
		return 0, fmt.Errorf("sign channel state: %w", err)
	}
	return len(keys), nil
}

// ArchiveIdle archives channels that have been idle for their TTL as of now. It examines up to
// limit channels and returns that number.
func (s *Store) ArchiveIdle(ctx context.Context, now clock.Time, limit int) (int, error) {
	keys, err := sqlIdleChannels(now, limit).All(ctx, s.db.Pool)
	for _, key := range keys {
		err = errors.Join(err, s.modify(ctx, key, func(tx *txn.Tx, ch *Channel) error {
			return archiveIfIdle(ctx, tx, ch, now.Time())
		}))
	}
	if err != nil {
		return 0, fmt.Errorf("archive channels: %w", err)
	}
	return len(keys), nil
}

// archiveIfIdle archives a channel whose deadline has passed, or extends the deadline if there was
// activity. Checking here saves updating the channel row on every message.
func archiveIfIdle(ctx context.Context, tx *txn.Tx, ch *Channel, now time.Time) error {
	if ch.Archived || ch.deadline == nil || ch.deadline.After(now) {
		return nil
	}
	var last int64
	err := sqlLastActivity(tx.Community, ch.ID).Scan(ctx, tx.Conn, &last)
	if err != nil {
		return fmt.Errorf("read last channel activity: %w", err)
	}
	if next := time.Unix(min(last, now.Unix()), 0).Add(time.Duration(ch.TTL) * time.Second); next.After(now) {
		ch.deadline = &next
		if _, err := sqlExtendDeadline(tx.Community, ch.ID, next).Exec(ctx, tx.Conn); err != nil {
			return fmt.Errorf("extend channel deadline: %w", err)
		}
		return emitSnapshot(ctx, tx, ch, metadataPart)
	}
	return archive(ctx, tx, ch, "idle")
}

// archive archives a channel on the relay's own account. cause is for the audit log.
func archive(ctx context.Context, tx *txn.Tx, ch *Channel, cause string) error {
	if _, err := sqlArchiveChannel(tx.Community, ch.ID).Exec(ctx, tx.Conn); err != nil {
		return fmt.Errorf("archive channel: %w", err)
	}
	ch.Archived = true
	if err := bumpACL(ctx, tx, ch); err != nil {
		return err
	}
	EmitNotice(tx, ch, notice{Type: "channel_auto_archived"})
	tx.Audit(audit.ChannelUpdated, audit.Channel(ch.H).With("archived", "true").With("cause", cause))
	return emitSnapshot(ctx, tx, ch, metadataPart)
}

// SweepDeleted erases up to limit events and read positions of one channel per community that was
// deleted before the given time. It returns the number erased, but at least 1 if it found a channel, so
// 0 means that no work remains.
func (s *Store) SweepDeleted(ctx context.Context, before clock.Time, limit int) (int, error) {
	channels, err := sqlDeletedChannels(before, sweptCommunities).All(ctx, s.db.Pool)
	removed := 0
	for _, ch := range channels {
		n, sweepErr := s.sweep(ctx, ch, limit)
		removed += max(n, 1)
		err = errors.Join(err, sweepErr)
	}
	if err != nil {
		return 0, fmt.Errorf("sweep deleted channels: %w", err)
	}
	return removed, nil
}

func (s *Store) sweep(ctx context.Context, ch deletedChannelRow, limit int) (int, error) {
	removed, err := s.sweepEvents(ctx, ch, limit)
	if err == nil && removed < limit {
		var positions int
		positions, err = s.db.Prune(ctx, "delete read positions", sqlChannelPositions(ch.Community, ch.ID, limit-removed))
		removed += positions
	}
	if err == nil && removed < limit {
		_, err = sqlFinishSweep(ch.Community, ch.ID).Exec(ctx, s.db.Pool)
	}
	return removed, err
}

func (s *Store) sweepEvents(ctx context.Context, ch deletedChannelRow, limit int) (int, error) {
	if ch.Ord < 0 {
		return 0, nil
	}
	args := channelEventsArgs{deletedChannel: ch.deletedChannel, Limit: limit}
	page, err := sqlChannelEvents(args).All(ctx, s.db.Pool)
	if err != nil {
		return 0, fmt.Errorf("find events: %w", err)
	}
	positions, next := events.NextPage(page, limit)
	advance := sqlAdvanceSweep(advanceSweepArgs{deletedChannel: ch.deletedChannel, Next: next})
	var before []stmt.Command
	if ch.FromTrash {
		before = append(before, events.EraseUploads(ch.Community, positions))
	}
	_, err = s.db.EraseAt(ctx, ch.Community, positions, advance, before...)
	return len(positions), err
}
