package store

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Limits on a NIP-05 lookup.
const (
	maxProfilesScanned = 500
	maxProfiles        = 32
	maxProfileBytes    = 64 << 10
	// profilesTimeout lowers the statement timeout to at most 2 seconds. Non-members can publish any
	// number of matching profiles, and the row limits do not bound the cost of skipping them.
	profilesTimeout = `SELECT set_config('statement_timeout', '2s', true)
WHERE current_setting('statement_timeout')::interval NOT BETWEEN '1ms' AND '2s'`
)

// profilesByText uses the full-text index to find member profiles that contain $2, earliest member
// first. The limit applies after the membership check so that non-members cannot displace a
// member's profile.
//
// Index: documents_words, events_time, communities_pkey, community_members_pkey,
// banned_pubkeys_pkey, agents_pkey, vanished_pkey.
const profilesByText = `
SELECT e.raw FROM (
    SELECT e.*, m.added_at FROM search.documents d
    CROSS JOIN LATERAL (
        SELECT e.pubkey, e.raw, e.created_at FROM ingest.events e
        WHERE e.community_id = $1 AND e.created_at = d.created_at AND e.id = d.id
            AND (e.expires_at IS NULL OR e.expires_at > $3) OFFSET 0
    ) AS e
    CROSS JOIN LATERAL (
        SELECT m.added_at FROM ingest.community_members m WHERE m.community_id = $1 AND m.pubkey = e.pubkey OFFSET 0
    ) AS m
    WHERE numnode(phraseto_tsquery('simple', $2::text)) > 0
        AND d.words @@ (phraseto_tsquery('simple', $2::text) && quote_literal('community ' || $1::bigint)::tsquery)
        AND d.community_id + 0 = $1 AND d.kind = 0
    LIMIT $4
) AS e
WHERE octet_length(e.raw) <= $6
    AND EXISTS (SELECT FROM ingest.communities c WHERE c.id = $1 AND c.archived_at IS NULL OFFSET 0)
    AND NOT EXISTS (SELECT FROM ingest.effective_bans b WHERE b.community_id = $1 AND b.pubkey = e.pubkey OFFSET 0)
    AND NOT EXISTS (SELECT FROM ingest.vanished v
        WHERE v.community_id = $1 AND v.pubkey = e.pubkey AND v.until >= e.created_at OFFSET 0)
ORDER BY e.added_at, e.pubkey LIMIT $5`

// Profiles returns the JSON of up to 32 member profiles (kind 0) that contain text, earliest member
// first. It skips profiles that are larger than 64 KiB or expired by now (Unix seconds).
func (s *Store) Profiles(ctx context.Context, community tenant.ID, text string, now int64) ([][]byte, error) {
	var raws [][]byte
	err := s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn, _ session) error {
		return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
			for _, set := range []string{enableBitmapScan, profilesTimeout} {
				if _, err := tx.Exec(ctx, set); err != nil {
					return fmt.Errorf("configure profile lookup: %w", err)
				}
			}
			rows, err := tx.Query(ctx, profilesByText, int64(community), text, now, maxProfilesScanned, maxProfiles,
				maxProfileBytes)
			if err == nil {
				raws, err = pgx.CollectRows(rows, pgx.RowTo[[]byte])
			}
			if err != nil {
				return fmt.Errorf("find profiles: %w", err)
			}
			return nil
		})
	})
	return raws, err
}
