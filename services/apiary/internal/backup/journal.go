package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	journalTable = "commitlog.journal"
	// journalSchema is the first schema version whose relay keeps a journal.
	journalSchema = 680
	// journalReaders is the number of records that are read at once.
	journalReaders = 16
)

const (
	sqlJournalState = `SELECT commitlog.journal_secret(id), legal_hold FROM ingest.communities WHERE id = $1`

	sqlKnownActs = `SELECT subject, (act ->> 'at')::bigint FROM commitlog.journal WHERE community_id = $1`

	sqlSetting = `SELECT to_jsonb(c) -> $2::text FROM ingest.communities c WHERE id = $1`

	sqlShownName = `SELECT coalesce((SELECT name FROM ingest.shown_names WHERE community_id = $1 AND pubkey = $2), '')`

	sqlRememberAct = `
INSERT INTO commitlog.journal AS j (community_id, subject, uuid, secret, act)
SELECT id, $2, uuid, commitlog.journal_secret(id), $3 FROM ingest.communities WHERE id = $1
ON CONFLICT (community_id, subject) DO UPDATE SET act = excluded.act, stored = false
WHERE (j.act ->> 'at')::bigint < (excluded.act ->> 'at')::bigint`

	// Takes the community's lock, and outdates ingest's cache.
	sqlLockForReplay = `UPDATE commitlog.heads SET version = version + 1 WHERE community_id = $1`

	sqlResumeHold = `UPDATE ingest.communities SET legal_hold = true, hold_changed_at = now() WHERE id = $1`

	sqlStopSends = `UPDATE ingest.scheduled_sends SET release_at = 0 WHERE community_id = $1`

	sqlQueueReplay = `INSERT INTO ingest.replays VALUES ($1, $2, $3)`

	// A community that was archived already stays so.
	sqlCloseForReplay = `
WITH closed AS (
    UPDATE ingest.communities SET archived_at = now(), acl_version = acl_version + 1
    WHERE id = $1 AND archived_at IS NULL RETURNING id)
INSERT INTO ingest.replays SELECT id, $2, $3 FROM closed`
)

// Change is an erasure or a revocation that a community's database lacks.
type Change struct {
	journal.Act

	Host string
	// Name is the target's name in the database, if it has one.
	Name string
	// Held is set for an erasure that a legal hold forbids. It is a change again after the hold.
	Held bool
	// Excepted is set if Replay.Except names the target.
	Excepted bool
}

// Replay says what to do about the acts that the journal has and the database lacks. See package journal.
type Replay struct {
	// Decide is required, and reports whether to repeat the changes. An error leaves the database as it was.
	// gaps says why the list may be incomplete. Decide is not called if both are empty.
	Decide func(changes []Change, gaps []string) (apply bool, err error)
	// Except lists the targets whose changes are not repeated. Each must occur.
	Except []string
	// Trust lists the histories whose records count, although they may be those of a copy.
	Trust []string

	// Queued counts the changes that ingest will repeat.
	Queued int
}

// lostActs is what the journal has beyond one community's rows.
type lostActs struct {
	community Community
	acts      []journal.Act // the latest of each subject, in order of time
	changes   []Change
	gaps      []string
	// resumeHold is set if the database has lost the start of a legal hold.
	resumeHold bool
}

// ReplayJournal compares all communities with the journal, after a recovery of Postgres.
func (r *Relay) ReplayJournal(ctx context.Context, p *Replay) error {
	if _, err := r.schema(ctx); err != nil {
		return err
	}
	return r.inTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted}, func(tx pgx.Tx) error {
		const sql = `SELECT id, uuid::text, ` + sqlHosts + ` FROM ingest.communities c WHERE deleting_at IS NULL
    AND NOT EXISTS (SELECT FROM commitlog.departures WHERE community_id = c.id AND state <> 'copying') ORDER BY id`
		rows, _ := tx.Query(ctx, sql) // CollectRows reports the error
		communities, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (c Community, err error) {
			err = row.Scan(&c.ID, &c.UUID, &c.Hosts)
			return c, err
		})
		if err != nil {
			return fmt.Errorf("list communities: %w", err)
		}
		lost, err := r.decide(ctx, tx, p, communities)
		if err != nil {
			return err
		}
		return r.queueReplays(ctx, tx, p, lost)
	})
}

// confirmMissingJournals asks about the communities without a journal, which needs none of their rows. It leaves the
// others to review.
func (s *restore) confirmMissingJournals(ctx context.Context) error {
	p := s.archive.Replay
	if p == nil {
		return nil
	}
	if s.archive.beside {
		s.Warnf("the copy is archived, so it serves nobody; " +
			"unarchiving it would bring back the people, messages and access that were erased or revoked since the backup")
		return nil
	}
	p.Trust = append(p.Trust, s.archive.History)
	var gaps []string
	for _, c := range s.archive.Communities {
		found := false
		for key, err := range s.Objects.List(ctx, journal.Dir(c.UUID)) {
			found = key != "" || err != nil // review reports an error
			break
		}
		switch {
		case found:
			s.unreviewed = append(s.unreviewed, s.targets[c.UUID])
		case s.archive.Schema < journalSchema:
			s.Warnf("%s, and the archive's release kept none; repeat later erasures and revocations yourself", noJournal(c))
		default:
			gaps = append(gaps, noJournal(c))
		}
	}
	if len(gaps) == 0 {
		return nil
	}
	_, err := p.Decide(nil, gaps)
	return err
}

func noJournal(c Community) string { return "the object store has no journal of " + c.Hosts[0] }

// reviewEarly spares the operator the wait for the objects, which follow all rows. An older archive's rows must be
// converted first.
func (s *restore) reviewEarly(ctx context.Context) error {
	if s.converts {
		return nil
	}
	return s.review(ctx)
}

// review asks about the journals, once. Call it when all rows have been loaded and converted.
func (s *restore) review(ctx context.Context) (err error) {
	if len(s.unreviewed) > 0 {
		s.lost, err = s.decide(ctx, s.tx, s.archive.Replay, s.unreviewed)
		s.unreviewed = nil
	}
	return err
}

// decide returns what the communities have lost, with only the changes that the operator wants repeated. It writes
// nothing, and takes no locks.
func (r *Relay) decide(ctx context.Context, tx pgx.Tx, p *Replay, communities []Community) ([]*lostActs, error) {
	var all []*lostActs
	var changes []Change
	var gaps []string
	for _, c := range communities {
		lost := &lostActs{community: c}
		if err := r.findLost(ctx, tx, p, lost); err != nil {
			return nil, fmt.Errorf("read the journal of %s: %w", c.Hosts[0], err)
		}
		all = append(all, lost)
		changes = append(changes, lost.changes...)
		gaps = append(gaps, lost.gaps...)
	}
	for _, target := range p.Except { // a typing error would erase the person whom the operator wants to keep
		if !slices.ContainsFunc(changes, func(c Change) bool { return c.Target == target }) {
			return nil, fault.New(fault.Invalid, "no change has the key or ID in --except "+target)
		}
	}
	if len(changes)+len(gaps) == 0 {
		return all, nil
	}
	apply, err := p.Decide(changes, gaps)
	for _, lost := range all {
		lost.changes = slices.DeleteFunc(lost.changes, func(c Change) bool { return !apply || c.Excepted })
	}
	return all, err
}

func (r *Relay) findLost(ctx context.Context, tx pgx.Tx, p *Replay, lost *lostActs) error {
	c := lost.community
	var secret []byte
	var held bool
	if err := tx.QueryRow(ctx, sqlJournalState, c.ID).Scan(&secret, &held); err != nil {
		return err
	}
	keys, err := r.newerRecords(ctx, tx, p, lost)
	if err != nil {
		return err
	}
	r.readRecords(ctx, secret, keys, lost)
	for _, a := range followMerges(lost.acts) {
		change := Change{Act: a, Host: c.Hosts[0], Excepted: slices.Contains(p.Except, a.Target)}
		switch takesAway, err := change.inspect(ctx, tx, c); {
		case err != nil:
			return err
		case takesAway && a.Kind == journal.Hold:
			lost.resumeHold = !held
		case takesAway:
			lost.changes = append(lost.changes, change)
		}
	}
	for i, change := range lost.changes {
		lost.changes[i].Held = (held || lost.resumeHold) && (change.Kind == journal.Erase || change.Kind == journal.Vanish)
	}
	return nil
}

// followMerges returns acts, which are in order of time, with a copy for the old key of each that follows a merge.
func followMerges(acts []journal.Act) (all []journal.Act) {
	earlier := map[string][]string{}
	for _, a := range acts {
		all = append(all, a)
		if a.Kind == journal.Merge {
			earlier[a.Value] = append(earlier[a.Value], a.Target)
			continue
		}
		if a.Kind == journal.Erase || a.Kind == journal.Vanish { // these have an act for each key that they cover
			continue
		}
		for _, key := range earlier[a.Target] {
			copied := a
			copied.Target = key
			all = append(all, copied)
		}
		if a.Kind != journal.RevokeAgent {
			continue
		}
		for _, key := range earlier[a.Scope] {
			copied := a
			copied.Scope = key
			all = append(all, copied)
		}
	}
	return all
}

// inspect sets c.Name, and reports whether repeating the act would take anything away in the community.
func (c *Change) inspect(ctx context.Context, tx pgx.Tx, community Community) (takesAway bool, err error) {
	if c.Kind == journal.Restrict {
		var current any
		err = tx.QueryRow(ctx, sqlSetting, community.ID, c.Target).Scan(&current)
		return c.Narrow(current) != nil, err
	}
	key, _ := hex.DecodeString(c.Target) // other targets match no key
	if err := tx.QueryRow(ctx, c.Kind.TakesAway(), community.ID, c.Act, key).Scan(&takesAway); err != nil {
		return false, err
	}
	return takesAway, tx.QueryRow(ctx, sqlShownName, community.ID, key).Scan(&c.Name)
}

// newerRecords returns the keys of the objects that are newer than the community's rows, except those of copies.
func (r *Relay) newerRecords(ctx context.Context, tx pgx.Tx, p *Replay, lost *lostActs) (keys []string, _ error) {
	c := lost.community
	known := map[string]int64{}
	var subject string
	var at int64
	rows, _ := tx.Query(ctx, sqlKnownActs, c.ID) // ForEachRow reports the error
	if _, err := pgx.ForEachRow(rows, []any{&subject, &at}, func() error {
		known[subject] = at
		return nil
	}); err != nil {
		return nil, err
	}
	others, err := r.Collector().Histories(ctx)
	if err != nil {
		return nil, err
	}
	found := false
	ignored := map[string]int{}
	for key, err := range r.Objects.List(ctx, journal.Dir(c.UUID)) {
		history, subject, at, ok := journal.ParseKey(key)
		isOwn := slices.Contains(p.Trust, history) ||
			!slices.Contains(others.Disowned, history) && !slices.Contains(others.Disputed, history)
		found = found || ok && isOwn
		switch {
		case err != nil:
			lost.gaps = append(lost.gaps, fmt.Sprintf("the journal of %s cannot be listed: %v", c.Hosts[0], err))
			return keys, nil
		case !ok, at <= known[subject]:
		case isOwn:
			keys = append(keys, key)
		default:
			ignored[history]++
		}
	}
	for _, history := range slices.Sorted(maps.Keys(ignored)) {
		text := fmt.Sprintf("%d records of %s are from another database that has used the object store; "+
			"if that was production's, add --trust-history=%s", ignored[history], c.Hosts[0], history)
		if slices.Contains(others.Disowned, history) {
			r.Warnf("%s", text)
		} else {
			lost.gaps = append(lost.gaps, text)
		}
	}
	if !found {
		lost.gaps = append(lost.gaps, noJournal(c))
	}
	return keys, nil
}

// readRecords sets lost.acts from the authentic objects.
func (r *Relay) readRecords(ctx context.Context, secret []byte, keys []string, lost *lostActs) {
	acts := make([]journal.Act, len(keys))
	errs := make([]error, len(keys))
	var group errgroup.Group
	group.SetLimit(journalReaders)
	for i, key := range keys {
		group.Go(func() error {
			acts[i], errs[i] = r.readRecord(ctx, secret, key)
			return nil
		})
	}
	_ = group.Wait() // errs has the errors
	latest := map[string]journal.Act{}
	var failures []string
	for i, a := range acts {
		if errs[i] != nil {
			failures = append(failures, fmt.Sprintf("%s: %v", keys[i], errs[i]))
		} else if a.Supersedes(latest[a.Subject()]) {
			latest[a.Subject()] = a
		}
	}
	if len(failures) > 0 {
		lost.gaps = append(lost.gaps, fmt.Sprintf("%d records of %s are unusable, such as %s",
			len(failures), lost.community.Hosts[0], failures[0]))
	}
	lost.acts = slices.SortedFunc(maps.Values(latest), func(a, b journal.Act) int { return cmp.Compare(a.At, b.At) })
}

func (r *Relay) readRecord(ctx context.Context, secret []byte, key string) (journal.Act, error) {
	object, err := r.Objects.Open(ctx, key)
	if err != nil {
		return journal.Act{}, err
	}
	defer object.Close()
	content, err := io.ReadAll(io.LimitReader(object, journal.MaxObjectSize))
	if err != nil {
		return journal.Act{}, err
	}
	return journal.Open(secret, key, content)
}

// queueReplays leaves the changes to ingest, and remembers the acts, so that nobody is asked about them again. A
// legal hold returns whatever the operator has decided, because retention would otherwise delete what it protects.
func (r *Relay) queueReplays(ctx context.Context, tx pgx.Tx, p *Replay, all []*lostActs) error {
	b := &pgx.Batch{}
	for _, lost := range all {
		id := lost.community.ID
		if len(lost.acts) == 0 {
			continue
		}
		b.Queue(sqlLockForReplay, id)
		for _, a := range lost.acts {
			if a.Kind == journal.ChangeSend { // a message that looks pending may have been canceled or sent
				b.Queue(sqlStopSends, id)
			}
			if !slices.ContainsFunc(lost.changes, func(c Change) bool { return c.Held && c.Act == a }) {
				b.Queue(sqlRememberAct, id, a.Subject(), a)
			}
		}
		for _, c := range lost.changes {
			b.Queue(sqlQueueReplay, id, c.At, c.Act)
		}
		if len(lost.changes) > 0 {
			b.Queue(sqlCloseForReplay, id, int64(math.MaxInt64), journal.Act{Kind: journal.Reopen})
		}
		p.Queued += len(lost.changes)
		if !lost.resumeHold {
			continue
		}
		r.Warnf("%s was put under a legal hold since the backup, and stays under it", lost.community.Hosts[0])
		b.Queue(sqlResumeHold, id)
		if err := commitlog.QueueAudit(b, &busv1.AuditRecord{
			Community: int64(id), Action: string(audit.CommunityUpdated), ObjectType: "community",
			Details: map[string]string{"legal_hold": "true"},
		}); err != nil {
			return err
		}
	}
	if err := tx.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("queue the journal's changes: %w", err)
	}
	return nil
}
