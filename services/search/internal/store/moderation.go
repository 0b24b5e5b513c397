package store

import (
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Limits on a moderation list.
const (
	MaxEntries     = 10_000
	maxListBytes   = 4 << 20
	maxReasonBytes = 512
)

// Entry is an entry in a moderation list.
type Entry struct {
	// Value is a key or ID in hex, a kind in decimal, or a network in CIDR form.
	Value string
	// Reason is the explanation given by the moderator or reporter.
	Reason string
}

// List identifies a NIP-86 list.
type List uint8

// Lists that map directly to a table. See Store.ReportedEvents for the remaining one.
const (
	BannedPubKeys List = iota
	Members
	BannedEvents
	AllowedKinds
	BlockedNetworks
)

// byOwnerLast sorts a ban b last if an owner has revoked their own agent with it. Anyone can make any number of
// those, which must not displace the moderators' bans from a list.
var byOwnerLast = access.Owns("$1", "b.decided_by", "b.pubkey")

// lists holds the query for each List. Parameters: community, limit.
//
// The rows are then sorted.
var lists = [...]func(tenant.ID, int) *stmt.Rows[Entry]{
	BannedPubKeys: stmt.Query2[tenant.ID, int, Entry](`
SELECT encode(pubkey, 'hex') AS value, reason FROM ingest.banned_pubkeys b
WHERE community_id = $1 AND (expires_at IS NULL OR expires_at > now())
ORDER BY `+byOwnerLast+`, decided_at DESC, pubkey LIMIT $2`,
		stmt.ScansCommunity("banned_pubkeys")),
	Members: stmt.Query2[tenant.ID, int, Entry](`
SELECT encode(pubkey, 'hex') AS value, '' AS reason FROM ingest.community_members m
WHERE community_id = $1 AND NOT `+access.HasBan("$1", "m.pubkey")+`
ORDER BY added_at DESC, pubkey LIMIT $2`, stmt.ScansCommunity("community_members")),
	BannedEvents: stmt.Query2[tenant.ID, int, Entry](`
SELECT encode(id, 'hex') AS value, reason FROM ingest.banned_events WHERE community_id = $1
ORDER BY decided_at DESC, id LIMIT $2`, stmt.ScansCommunity("banned_events")),
	AllowedKinds: stmt.Query2[tenant.ID, int, Entry](`
SELECT kind::text AS value, '' AS reason FROM ingest.allowed_kinds WHERE community_id = $1 ORDER BY kind LIMIT $2`,
		stmt.ScansCommunity("allowed_kinds")),
	BlockedNetworks: stmt.Query2[tenant.ID, int, Entry](`
SELECT network::text AS value, reason FROM ingest.blocked_networks WHERE community_id = $1
ORDER BY decided_at DESC, network LIMIT $2`, stmt.ScansCommunity("blocked_networks")),
}

// sqlIsModerator checks that $2 is an owner or admin of active community $1 and is not banned.
var sqlIsModerator = stmt.Query2[tenant.ID, nostr.PubKey, bool](`SELECT ` + access.Moderator("$1", "$2"))

// sqlDecidedTargets selects the events in $2 that are banned or were reviewed since their latest report,
// whose time is in $3. A report made after a review reopens it, because the event may have been edited.
var sqlDecidedTargets = stmt.Query3[tenant.ID, [][]byte, []int64, nostr.ID](`
SELECT q.id FROM unnest($2::bytea[], $3::bigint[]) AS q (id, reported_at)
WHERE EXISTS (SELECT FROM ingest.decided_reports d
        WHERE d.community_id = $1 AND d.target_id = q.id AND extract(epoch FROM d.decided_at) >= q.reported_at)
    OR EXISTS (SELECT FROM ingest.banned_events_by_id($1, q.id))`)

// Moderation returns a list, truncated to MaxEntries and 4 MiB. Kinds are in ascending order and
// other lists are newest first. It fails with Restricted unless actor is a moderator.
func (s *Store) Moderation(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, list List,
) (entries []Entry, err error) {
	err = s.asModerator(ctx, community, actor, func(ctx context.Context, tx pgx.Tx) error {
		entries, err = lists[list](community, MaxEntries).All(ctx, tx)
		if err != nil {
			return fmt.Errorf("read moderation list: %w", err)
		}
		entries = truncateEntries(entries)
		return nil
	})
	return entries, err
}

// ReportedEvents returns the distinct events that have open NIP-56 reports, most recently reported
// first, each with the latest report's reason. It ignores reports that expired by now (Unix
// seconds) and reads at most maxBytes of reports. It fails with Restricted unless actor is a
// moderator.
func (s *Store) ReportedEvents(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, now, maxBytes int64,
) (entries []Entry, err error) {
	err = s.asModerator(ctx, community, actor, func(ctx context.Context, tx pgx.Tx) error {
		entries = nil
		reported := make(map[nostr.ID]string)
		var order [][]byte
		var latest []int64
		err := readReports(ctx, tx, community, now, maxBytes, func(_ []byte, e *nostr.Event) {
			for t := range e.Tags.All("e") {
				id, err := nostr.ParseID(t.Value())
				if _, seen := reported[id]; seen || err != nil || len(order) == MaxEntries {
					continue
				}
				reported[id] = reasonOf(t, e.Content)
				order = append(order, id[:])
				latest = append(latest, e.CreatedAt)
			}
		})
		if err != nil {
			return err
		}
		if err := sqlDecidedTargets(community, order, latest).Each(ctx, tx, func(done nostr.ID) error {
			delete(reported, done)
			return nil
		}); err != nil {
			return fmt.Errorf("read decisions: %w", err)
		}
		for _, b := range order {
			if reason, open := reported[nostr.ID(b)]; open {
				entries = append(entries, Entry{nostr.ID(b).String(), reason})
			}
		}
		entries = truncateEntries(entries)
		return nil
	})
	return entries, err
}

// errNotModerator has the text that Buzz's clients expect.
var errNotModerator = fault.New(fault.Restricted, "restricted: moderator access required").
	WithCode(errcode.ModeratorRequired)

// asModerator checks that actor is a moderator and then runs fn in the same snapshot.
func (s *Store) asModerator(
	ctx context.Context, community tenant.ID, actor nostr.PubKey, fn func(context.Context, pgx.Tx) error,
) error {
	return s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly},
			func(tx pgx.Tx) error {
				var ok bool
				if err := sqlIsModerator(community, actor).Scan(ctx, tx, &ok); err != nil {
					return fmt.Errorf("read role: %w", err)
				}
				if !ok {
					return errNotModerator
				}
				return fn(ctx, tx)
			})
	})
}

// reasonOf formats a report as "type: content". The type is the tag's third element.
func reasonOf(t nostr.Tag, content string) string {
	reason := content
	if len(t) > 2 && t[2] != "" {
		reason = strings.TrimSuffix(t[2]+": "+content, ": ")
	}
	return truncate(reason, maxReasonBytes)
}

// truncate shortens text to at most limit bytes without splitting a UTF-8 sequence.
func truncate(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	for limit > 0 && !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit]
}

// truncateEntries returns the longest prefix of entries that fits in maxListBytes.
func truncateEntries(entries []Entry) []Entry {
	size := 0
	for i, e := range entries {
		size += len(e.Value) + len(e.Reason)
		if size > maxListBytes {
			return entries[:i]
		}
	}
	return entries
}
