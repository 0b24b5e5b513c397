package store

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Limits on a NIP-05 lookup.
const (
	// MaxProfiles is the maximum number of results.
	MaxProfiles     = 32
	maxProfileBytes = 64 << 10
	// profilesTimeout lowers the statement timeout to at most 2 seconds. Non-members can publish any
	// number of matching profiles, and the row limits do not bound the cost of skipping them.
	profilesTimeout = `SELECT set_config('statement_timeout', '2s', true)
WHERE current_setting('statement_timeout')::interval NOT BETWEEN '1ms' AND '2s'`
)

// profilesByText uses the full-text index to find profiles that match the tsquery $2.
//
// Index: documents_words, events_pkey, communities_pkey, community_members_pkey,
// banned_pubkeys_pkey, agents_pkey, vanished_pkey.
var profilesByText = `
SELECT e.body, e.added_at IS NOT NULL FROM (
    SELECT e.*, m.added_at FROM search.documents d
    CROSS JOIN LATERAL (
        SELECT e.pubkey, e.size, e.body, e.created_at FROM ingest.events e
        WHERE e.community_id = $1 AND e.seq = d.seq
            AND (e.expires_at IS NULL OR e.expires_at > $3) OFFSET 0
    ) AS e
    LEFT JOIN LATERAL (
        SELECT m.added_at FROM ingest.community_members m WHERE m.community_id = $1 AND m.pubkey = e.pubkey OFFSET 0
    ) AS m ON true
    WHERE search.terms(d.words, d.community_id, d.channel_id, d.author) @@ $2::text::tsquery
            AND d.community_id + 0 = $1 AND d.kind = 0
    OFFSET 0
) AS e
WHERE e.size <= $5
    AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = $1 AND c.archived_at IS NULL
        AND (c.access <> 'closed' OR e.added_at IS NOT NULL) OFFSET 0)
    AND NOT ` + access.Banned("$1", "e.pubkey") + `
    AND NOT ` + access.Vanished("$1", "e.pubkey", "e.created_at") + `
ORDER BY e.added_at, e.pubkey LIMIT $4`

// Profile is a kind 0 event.
type Profile struct {
	Raw eventlog.JSON
	// Member reports whether the author is a member of the community.
	Member bool
}

// Profiles returns up to MaxProfiles profiles that have one of the terms from package fulltext:
// those of members in order of joining and then, in an open community, those of other users. It
// skips profiles that are larger than 64 KiB or expired by now (Unix seconds).
func (s *Store) Profiles(ctx context.Context, community tenant.ID, now int64, terms ...string) ([]Profile, error) {
	query := fmt.Sprintf("'!t%d' & ('%s')", community, strings.Join(terms, "' | '"))
	var profiles []Profile
	err := s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
			for _, set := range []string{enableBitmapScan, profilesTimeout} {
				if _, err := tx.Exec(ctx, set); err != nil {
					return fmt.Errorf("configure profile lookup: %w", err)
				}
			}
			rows, err := tx.Query(ctx, profilesByText, int64(community), query, now, MaxProfiles, maxProfileBytes)
			if err == nil {
				profiles, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Profile])
			}
			if err != nil {
				return fmt.Errorf("find profiles: %w", err)
			}
			return nil
		})
	})
	return profiles, err
}
