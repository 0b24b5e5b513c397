package store

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/auditlog"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// MinRetention is the minimum age of a pruned entry. The audit.prune function enforces it.
const MinRetention = 30 * 24 * time.Hour

// Verify checks all retained entries of a log against its latest checkpoint and returns the log. It
// returns ErrCorrupt if they do not match. It accepts auditlog.LogResigned entries, which are
// reported when they are appended.
func (s *Store) Verify(ctx context.Context, community tenant.ID) (*Log, error) {
	l, err := s.Open(ctx, community)
	if err != nil {
		return nil, err
	}
	if err = l.verify(ctx); !errors.Is(err, ErrCorrupt) {
		return l, err
	}
	// Entries also go missing if another replica prunes or purges the log during the check.
	current, loadErr := s.load(ctx, community)
	if loadErr != nil {
		return nil, loadErr
	}
	if current.First != l.First {
		return s.Verify(ctx, community)
	}
	return nil, err
}

func (l *Log) verify(ctx context.Context) error {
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
	for next := &omitted.Size; next != nil; {
		page, err := l.List(ctx, Query{From: *next, To: l.Size, Limit: auditlog.MaxPageSize})
		if err != nil {
			return err
		}
		for _, line := range page.Entries {
			if err := v.Add(line); err != nil {
				return corrupt(err)
			}
		}
		next = page.Next
	}
	if _, err := v.Finish(); err != nil {
		return corrupt(err)
	}
	return nil
}

// Prune drops the entries of l that were appended before cutoff. It first appends an
// auditlog.LogPruned entry, so that a verifier can tell retention from tampering.
func (s *Store) Prune(ctx context.Context, l *Log, cutoff time.Time) error {
	before, err := l.sizeAt(ctx, cutoff)
	if err != nil {
		return err
	}
	if before > l.First {
		record := NewRecord(auditlog.LogPruned, map[string]string{"before": strconv.FormatInt(before, 10)})
		// All replicas use the same key, so only one of them can advance the boundary from l.First.
		record.Key = fmt.Sprintf("prune.%d.%d", l.community, l.First)
		if err := s.Append(ctx, l.community, record); err != nil {
			return err
		}
	}
	for more := true; more; {
		if err := s.DB.QueryRow(ctx, `SELECT audit.prune($1)`, l.community).Scan(&more); err != nil {
			return fmt.Errorf("prune entries: %w", err)
		}
	}
	return nil
}

// Purge deletes part of a deleted community's log and reports whether all of it is gone.
func (s *Store) Purge(ctx context.Context, community tenant.ID) (done bool, err error) {
	if err := s.DB.QueryRow(ctx, `SELECT audit.purge($1)`, community).Scan(&done); err != nil {
		return false, fmt.Errorf("purge audit log: %w", err)
	}
	return done, nil
}
