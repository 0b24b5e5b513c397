package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/mod/sumdb/note"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
)

const (
	// MinRetention is the minimum age of a pruned entry. The audit.prune function enforces it.
	MinRetention = 30 * 24 * time.Hour
	// KeyRetention is how long a record with a key can be retried without being appended twice.
	KeyRetention = 24 * time.Hour
)

// A block that overlaps another would be served to some queries, although verification passes over it.
var sqlOverlap = stmt.Query3[tenant.ID, int64, int64, bool](`
SELECT coalesce(bool_or(size > next), false) FROM (
    SELECT size, lead(first_seq) OVER (ORDER BY first_seq) AS next FROM audit.blocks
    WHERE community_id = $1 AND first_seq < $3 AND first_seq >= coalesce(
        (SELECT max(first_seq) FROM audit.blocks WHERE community_id = $1 AND first_seq < $2), 0)
) AS b`, stmt.Uses("blocks_pkey"))

var sqlExpireKeys = stmt.Exec1[time.Duration](`
DELETE FROM audit.recent_keys WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM audit.recent_keys WHERE created_at < (SELECT public.confirmed_now()) - $1::interval
    LIMIT 10000))`,
	stmt.Uses("recent_keys_time"), stmt.CrossesCommunities("recent_keys"))

var (
	sqlPrune = stmt.Query1[tenant.ID, bool](`SELECT audit.prune($1)`)
	sqlPurge = stmt.Query1[tenant.ID, bool](`SELECT audit.purge($1)`)
)

// Verify checks all retained entries of a log against its latest checkpoint and returns the log. It
// returns ErrCorrupt if they do not match. It accepts auditlog.LogResigned entries, which are
// reported when they are appended. It pauses after each page, as bulk work does.
//
// If cutoff is not zero, Verify also finds the leading entries that are older than it, for Prune.
func (s *Store) Verify(ctx context.Context, community tenant.ID, cutoff clock.Time) (*Log, error) {
	l, err := s.Open(ctx, community)
	if err != nil {
		return nil, err
	}
	if err = l.verify(ctx, cutoff, lifecycle.Pace); !errors.Is(err, ErrCorrupt) {
		return l, err
	}
	// Entries also go missing if another replica prunes or purges the log during the check.
	current, loadErr := s.load(ctx, community)
	if loadErr != nil {
		return nil, loadErr
	}
	if current.First != l.First {
		return s.Verify(ctx, community, cutoff)
	}
	return nil, err
}

// VerifyIn is like Verify, but reads from tx and appends nothing. If the latest checkpoint names
// another key, as after a rotation, signed is false and the entries are still checked against its root.
func VerifyIn(ctx context.Context, tx pgx.Tx, secret []byte, community tenant.ID) (signed bool, err error) {
	l, err := loadLog(ctx, tx, secret, community)
	if err != nil {
		return false, err
	}
	_, err = l.Open()
	signed = err == nil
	if _, isOtherKey := errors.AsType[*note.UnverifiedNoteError](err); isOtherKey {
		text, _, _ := strings.Cut(l.Note, "\n\n")
		resigned, err := note.Sign(&note.Note{Text: text + "\n"}, l.signer)
		if err != nil {
			return false, err
		}
		l.Note = string(resigned)
	}
	return signed, l.verify(ctx, clock.Time{}, func(context.Context, time.Time) {})
}

// verify calls pace between two pages, with the time at which the earlier page began.
func (l *Log) verify(ctx context.Context, cutoff clock.Time, pace func(context.Context, time.Time)) error {
	corrupt := func(err error) error { return fmt.Errorf("%w: %w", ErrCorrupt, err) }
	if l.unsigned {
		return corrupt(fmt.Errorf("entry %d: not covered by a checkpoint", l.Size))
	}
	omitted, err := l.frontier(ctx, min(max(l.First, 0), l.Size))
	if err != nil {
		return err
	}
	v, err := auditlog.NewVerifier(auditlog.Header{SignedCheckpoint: l.SignedCheckpoint, Omitted: omitted},
		auditlog.VerifyOptions{AcceptResigned: l.Size})
	if err != nil {
		return corrupt(err)
	}
	expiring := !cutoff.Time().IsZero()
	for next := &omitted.Size; next != nil; {
		start := time.Now()
		page, err := l.List(ctx, Query{From: *next, To: l.Size, Limit: api.MaxAuditPage})
		if err != nil {
			return err
		}
		for _, line := range page.Entries {
			if err := v.Add(line); err != nil {
				return corrupt(err)
			}
			if expiring {
				var e auditlog.Entry
				expiring = json.Unmarshal(line, &e) == nil && cutoff.After(e.Time)
				if expiring {
					l.expired = e.Seq + 1
				}
			}
		}
		next = page.Next
		if next != nil {
			pace(ctx, start)
		}
	}
	if _, err := v.Finish(); err != nil {
		return corrupt(err)
	}
	return l.checkOverlap(ctx)
}

func (l *Log) checkOverlap(ctx context.Context) error {
	for from := max(l.First, 0); from < l.Size; from += maxScan {
		overlap, err := sqlOverlap(l.community, from, from+maxScan).One(ctx, l.db)
		if err != nil {
			return fmt.Errorf("check for overlapping blocks: %w", err)
		}
		if overlap {
			return fmt.Errorf("%w: blocks overlap after entry %d", ErrCorrupt, from)
		}
	}
	return nil
}

// Prune drops the entries of l that were appended before cutoff. It first appends an
// auditlog.LogPruned entry, so that a verifier can tell retention from tampering. l must come from
// Verify with the same cutoff. A block is deleted once all of its entries have been dropped. Prune
// returns the number of dropped entries.
func (s *Store) Prune(ctx context.Context, l *Log, cutoff clock.Time) (dropped int64, err error) {
	before, err := l.sizeAt(ctx, cutoff.Time())
	if err != nil {
		return 0, err
	}
	// The time of a checkpoint is not signed. Relying on it alone would let an attacker with database
	// access backdate it and have the service endorse the deletion of recent entries.
	if before = min(before, l.expired); before > l.First {
		record := NewRecord(auditlog.LogPruned, map[string]string{"before": strconv.FormatInt(before, 10)})
		// All replicas use the same key, so only one of them can advance the boundary from l.First.
		record.Key = fmt.Sprintf("prune.%d.%d", l.community, l.First)
		if err := s.Append(ctx, l.community, record); err != nil {
			return 0, err
		}
		dropped = before - l.First
	}
	for more := true; more; {
		start := time.Now()
		if err := sqlPrune(l.community).Scan(ctx, s.DB, &more); err != nil {
			return dropped, fmt.Errorf("prune entries: %w", err)
		}
		lifecycle.Pace(ctx, start)
	}
	return dropped, nil
}

// ExpireKeys forgets the idempotency keys that are older than KeyRetention, and returns their number.
func (s *Store) ExpireKeys(ctx context.Context) (expired int, err error) {
	for {
		tag, err := sqlExpireKeys(KeyRetention).Exec(ctx, s.DB)
		if err != nil {
			return expired, fmt.Errorf("expire idempotency keys: %w", err)
		}
		if tag.RowsAffected() == 0 {
			return expired, nil
		}
		expired += int(tag.RowsAffected())
	}
}

// Purge deletes part of a deleted community's log and reports whether all of it is gone.
func (s *Store) Purge(ctx context.Context, community tenant.ID) (done bool, err error) {
	if err := sqlPurge(community).Scan(ctx, s.DB, &done); err != nil {
		return false, fmt.Errorf("purge audit log: %w", err)
	}
	return done, nil
}
