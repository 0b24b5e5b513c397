// Package names decides what each key is called, and whether that name is borrowed (ADR 107). It
// records the names in profiles and from company sign-in. The view ingest.shown_names has the rules.
package names

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// A change of spelling keeps the key's seniority. Index: names_pkey.
	sqlPut = `
INSERT INTO ingest.names AS n (community_id, pubkey, from_provider, name, skeleton) VALUES ($1, $2, $3, $4, $5)
ON CONFLICT (community_id, pubkey, from_provider) DO UPDATE
SET name = $4, skeleton = $5, since = CASE WHEN n.skeleton = $5 THEN n.since ELSE now() END
WHERE n.name <> $4`

	// Index: names_pkey.
	sqlForget = `DELETE FROM ingest.names WHERE community_id = $1 AND pubkey = $2 AND from_provider = $3`

	// Indexes: communities_pkey, people_pubkey.
	sqlRequiredName = `
SELECT coalesce((SELECT p.name FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2
    AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = $1 AND c.provider_names OFFSET 0)), '')`

	// Returns up to $1 profiles and accounts that have no row in ingest.names.
	// Indexes: addresses_pkey, names_pkey, events_id.
	sqlUnrecorded = `
(SELECT c.id, a.pubkey, e.body, '', e.committed_at FROM ingest.communities c
CROSS JOIN LATERAL (
    SELECT a.pubkey, a.id FROM ingest.addresses a WHERE a.community_id = c.id AND a.kind = 0 AND NOT EXISTS (
        SELECT FROM ingest.names n WHERE n.community_id = c.id AND n.pubkey = a.pubkey AND NOT n.from_provider OFFSET 0)
    OFFSET 0
) AS a
CROSS JOIN LATERAL (
    SELECT e.body, e.committed_at FROM ingest.events e WHERE e.community_id = c.id AND e.id = a.id OFFSET 0
) AS e
WHERE c.archived_at IS NULL)
UNION ALL
SELECT p.community_id, p.pubkey, NULL, p.name, p.created_at FROM ingest.people p
JOIN ingest.communities c ON c.id = p.community_id AND c.archived_at IS NULL
WHERE p.pubkey IS NOT NULL AND p.name <> '' AND NOT EXISTS (
    SELECT FROM ingest.names n
    WHERE n.community_id = p.community_id AND n.pubkey = p.pubkey AND n.from_provider OFFSET 0)
LIMIT $1`

	// Index: names_pkey.
	sqlRecord = `
INSERT INTO ingest.names (community_id, pubkey, from_provider, name, skeleton, since) VALUES ($1, $2, $3, $4, $5, $6)
ON CONFLICT DO NOTHING`
)

// Returns the names of keys $3 whose profiles user $2 can read. Unless $4 is NULL, they must be members of
// one of those channels, or have written there recently.
// Indexes: names_pkey, names_skeleton, agents_pkey, and those of package access.
var sqlShown = `
SELECT n.pubkey, n.name, n.borrowed, n.from_provider,
    (SELECT a.owner FROM ingest.agents a WHERE a.community_id = $1 AND a.pubkey = q.pubkey AND NOT a.provisional)
FROM unnest($3::bytea[]) AS q (pubkey)
CROSS JOIN LATERAL (SELECT * FROM ingest.shown_names n WHERE n.community_id = $1 AND n.pubkey = q.pubkey OFFSET 0) AS n
WHERE ` + access.Admitted("$1", "$2") + `
    AND (q.pubkey = $2 OR NOT ` + access.Guest("$1", "$2") + ` OR ` + access.SharesChannel("$1", "$2", "q.pubkey") + `)
    AND ($4::text[] IS NULL OR q.pubkey = $2 OR EXISTS (
        SELECT FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.h = ANY ($4)
            AND ` + access.SeesChannel("$1", "ch", "$2") + `
            AND (` + access.InChannel("$1", "ch.id", "q.pubkey") + ` OR ch.id IN (
                SELECT e.channel_id FROM ingest.events e
                WHERE e.community_id = $1 AND e.author_key = ingest.author_key(q.pubkey) AND e.pubkey = q.pubkey
                ORDER BY e.ord DESC LIMIT 200)) OFFSET 0))`

// QueueCheck calls reject if the community takes names from its provider, and a profile has another.
func QueueCheck(b *pgx.Batch, community tenant.ID, profile *nostr.Event, reject func(policy.Verdict)) {
	b.Queue(sqlRequiredName, community, profile.PubKey[:]).QueryRow(func(row pgx.Row) error {
		var required string
		err := row.Scan(&required)
		required = clean(required)
		differs := func(name string) bool { return name != "" && name != required }
		if required != "" && slices.ContainsFunc(inProfile(profile.Content), differs) {
			reject(policy.Restricted(fmt.Sprintf("names come from company sign-in here, and yours is %q", required)))
		}
		return err
	})
}

// QueuePut records the name in a profile that is being stored.
func QueuePut(b *pgx.Batch, community tenant.ID, profile *nostr.Event) {
	name := ofProfile(profile.Content)
	b.Queue(sqlPut, community, profile.PubKey[:], false, name, skeleton(name))
}

// QueueForget removes the name of a profile that is being deleted.
func QueueForget(b *pgx.Batch, community tenant.ID, key nostr.PubKey) {
	b.Queue(sqlForget, community, key[:], false)
}

// FollowProvider records the name that company sign-in gives for a key, unless it is empty.
func FollowProvider(ctx context.Context, tx *txn.Tx, key nostr.PubKey, name string) error {
	name = clean(name)
	if name == "" {
		return nil
	}
	return tx.Exec(ctx, "store name", sqlPut, tx.Community, key[:], true, name, skeleton(name))
}

// Register makes a vanish request erase the name from the provider. The other goes with the profile.
func Register(r *command.Registry) {
	r.OnVanish(func(ctx context.Context, tx *txn.Tx) error {
		return tx.Exec(ctx, "delete name", sqlForget, tx.Community, tx.Actor[:], true)
	})
}

// Database is the part of events.Store that a Server needs.
type Database interface {
	Precheck(ctx context.Context, community tenant.ID, actor nostr.PubKey, fn func(txn.Reader) error) error
}

// Server serves names. It is safe for concurrent use.
type Server struct{ DB Database }

// Handle registers the lookup.
func (s *Server) Handle(m *httpapi.Mux) { httpapi.Handle(m, api.LookUpNames, s.LookUp) }

// LookUp implements api.LookUpNames.
func (s *Server) LookUp(ctx context.Context, c httpapi.Caller, in api.NameLookup) (list api.NameList, err error) {
	var channels []string
	if c.Grant.LimitsChannels() {
		channels = append([]string{}, c.Grant.Channels...)
	}
	keys := make([][]byte, len(in.PubKeys))
	for i := range keys {
		keys[i] = in.PubKeys[i][:]
	}
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		rows, _ := r.Conn.Query(ctx, sqlShown, r.Community, r.Actor[:], keys, channels) // rows reports the error
		list.Names, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (n api.Name, err error) {
			var key, owner []byte
			err = row.Scan(&key, &n.Name, &n.Borrowed, &n.FromProvider, &owner)
			copy(n.PubKey[:], key)
			copy(n.Owner[:], owner)
			return n, err
		})
		return err
	})
	return list, err
}

// Backfill records up to limit names that an earlier version stored, or that a restore brought from
// one. It returns their number.
func (s *Server) Backfill(ctx context.Context, limit int) (found int, err error) {
	err = s.DB.Precheck(ctx, 0, nostr.PubKey{}, func(r txn.Reader) error {
		var community tenant.ID
		var key []byte
		var body eventlog.JSON
		var name string
		var since time.Time
		b := &pgx.Batch{}
		rows, _ := r.Conn.Query(ctx, sqlUnrecorded, limit) // rows reports the error
		_, err := pgx.ForEachRow(rows, []any{&community, &key, &body, &name, &since}, func() error {
			name = clean(name)
			if profile, err := wire.DecodeEvent(body, wire.Limits{}); err == nil {
				name = ofProfile(profile.Content)
			}
			b.Queue(sqlRecord, community, slices.Clone(key), body == nil, name, skeleton(name), since)
			return nil
		})
		if err != nil {
			return err
		}
		found = b.Len()
		return r.Conn.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return 0, fmt.Errorf("record names: %w", err)
	}
	return found, nil
}
