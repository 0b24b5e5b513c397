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

	"github.com/apiary-relay/apiary/pkg/auditlog"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// MinRetention is the minimum age of a pruned entry. The audit.prune function enforces it.
const MinRetention = 30 * 24 * time.Hour

// Verify checks all retained entries of a log against its latest checkpoint and returns the log. It
// returns ErrCorrupt if they do not match. It accepts auditlog.LogResigned entries, which are
// reported when they are appended.
//
// If cutoff is not zero, Verify also finds the leading entries that are older than it, for Prune.
func (s *Store) Verify(ctx context.Context, community tenant.ID, cutoff time.Time) (*Log, error) {
	l, err := s.Open(ctx, community)
	if err != nil {
		return nil, err
	}
	if err = l.verify(ctx, cutoff); !errors.Is(err, ErrCorrupt) {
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

// VerifyIn is like Verify, but reads from tx and appends nothing. If secret did not sign the latest
// checkpoint, signed is false and the entries are still checked against the checkpoint's root.
func VerifyIn(ctx context.Context, tx pgx.Tx, secret []byte, community tenant.ID) (signed bool, err error) {
	l, err := loadLog(ctx, tx, secret, community)
	if err != nil {
		return false, err
	}
	_, err = l.Open()
	signed = err == nil
	if !signed {
		text, _, _ := strings.Cut(l.Note, "\n\n")
		resigned, err := note.Sign(&note.Note{Text: text + "\n"}, l.signer)
		if err != nil {
			return false, err
		}
		l.Note = string(resigned)
	}
	return signed, l.verify(ctx, time.Time{})
}

func (l *Log) verify(ctx context.Context, cutoff time.Time) error {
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
	expiring := !cutoff.IsZero()
	for next := &omitted.Size; next != nil; {
		page, err := l.List(ctx, Query{From: *next, To: l.Size, Limit: auditlog.MaxPageSize})
		if err != nil {
			return err
		}
		for _, line := range page.Entries {
			if err := v.Add(line); err != nil {
				return corrupt(err)
			}
			if expiring {
				var e auditlog.Entry
				expiring = json.Unmarshal(line, &e) == nil && e.Time.Before(cutoff)
				if expiring {
					l.expired = e.Seq + 1
				}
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
// auditlog.LogPruned entry, so that a verifier can tell retention from tampering. l must come from
// Verify with the same cutoff.
func (s *Store) Prune(ctx context.Context, l *Log, cutoff time.Time) error {
	before, err := l.sizeAt(ctx, cutoff)
	if err != nil {
		return err
	}
	// The time of a checkpoint is not signed. Relying on it alone would let an attacker with database
	// access backdate it and have the service endorse the deletion of recent entries.
	if before = min(before, l.expired); before > l.First {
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
