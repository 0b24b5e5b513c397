package store

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/tenant"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Limits of a page of the log: entries scanned, and bytes of JSON returned.
const (
	logEntries = 1024
	logBytes   = 1 << 20
)

var errUnknownPosition = fault.New(fault.NotFound, "the log does not know this position")

// Index: heads_pkey.
const readHeads = `
SELECT pg_catalog.pg_is_in_recovery() AS standby, h.community_id, h.history, h.seq
FROM unnest($1::bigint[]) AS q (id)
CROSS JOIN LATERAL (SELECT * FROM commitlog.heads h WHERE h.community_id = q.id OFFSET 0) AS h`

// readLog selects what can still be delivered of the $4 entries after the position ($2, $3). body is
// NULL once the total size exceeds $5, except in the first row. If there are no entries, it returns
// one row whose seq is 0.
//
// A summary's root is its e tag, which eventlog.Pack stores as a marker and 32 bytes. Packing at
// most halves the size of the JSON.
//
// Index: heads_pkey, communities_pkey, events_pkey, entries_pkey, events_id, channels_pkey,
// vanished_pkey.
var readLog = `
WITH span AS MATERIALIZED (
    SELECT h.history, h.seq AS head, commitlog.resolve($1, $2, $3) AS start,
        (SELECT c.acl_version FROM ingest.communities c WHERE c.id = $1) AS acl_version,
        ` + postgres.HistoryID + ` AS current_history, (extract(epoch FROM now()) * 1000000)::bigint AS read_at
    FROM commitlog.heads h WHERE h.community_id = $1
)
SELECT pg_catalog.pg_is_in_recovery() AS standby, s.history, s.head, s.start, s.acl_version, s.current_history,
    s.read_at, coalesce(x.seq, 0) AS seq, x.id, x.pubkey, coalesce(x.created_at, 0) AS created_at,
    coalesce(x.kind, 0) AS kind, coalesce(x.h, '') AS channel, coalesce(x.channel_id, 0) AS channel_id,
    coalesce(x.acl_version, 0) AS channel_version, coalesce(x.traceparent, '') AS traceparent,
    coalesce(x.due_at, 0) AS due_at, CASE WHEN x.total <= $5 OR x.total = x.size THEN x.body END AS body
FROM span s LEFT JOIN LATERAL (
    SELECT e.*, ch.h, ch.acl_version, sum(e.size) OVER (ORDER BY e.seq ROWS UNBOUNDED PRECEDING) AS total
    FROM (
        SELECT e.seq, e.id, e.pubkey, e.created_at, e.kind, e.channel_id, e.traceparent, NULL::bigint AS due_at,
            e.size, e.body
        FROM ingest.events e
        WHERE e.community_id = $1 AND e.seq > s.start AND e.seq <= s.start + $4 AND NOT e.imported
            AND ` + access.Live("$1", "e", access.DatabaseTime) + `
        UNION ALL
        SELECT k.seq, k.id, k.pubkey, k.created_at, k.kind, k.channel_id, NULL, k.due_at,
            coalesce(2 * octet_length(k.body), e.size), coalesce(k.body, e.body)
        FROM commitlog.entries k
        CROSS JOIN LATERAL (
            SELECT * FROM ingest.events e
            WHERE e.community_id = $1 AND e.id = CASE k.type WHEN 'reminder' THEN k.id
                ELSE substr(k.body, position('["e","'::bytea IN k.body) + 7, 32) END OFFSET 0
        ) AS e
        WHERE k.community_id = $1 AND k.seq > s.start AND k.seq <= s.start + $4 AND k.type <> 'removed'
            AND ` + access.Live("$1", "e", access.DatabaseTime) + `
    ) AS e
    LEFT JOIN LATERAL (
        SELECT ch.h, ch.acl_version FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.id = e.channel_id OFFSET 0
    ) AS ch ON true
    WHERE e.channel_id IS NULL OR ch.h IS NOT NULL
) AS x ON true
ORDER BY x.seq`

// Heads returns the end of the log of each community that exists.
func (s *Store) Heads(ctx context.Context, communities []int64) (heads map[int64]*commonv1.Position, err error) {
	err = s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		heads = make(map[int64]*commonv1.Position, len(communities))
		rows, err := conn.Query(ctx, readHeads, communities)
		if err != nil {
			return fmt.Errorf("read heads: %w", err)
		}
		var h head
		var community tenant.ID
		_, err = pgx.ForEachRow(rows, []any{&h.standby, &community, &h.History, &h.Seq}, func() error {
			heads[int64(community)] = h.Proto()
			return h.requirePrimary()
		})
		return err
	})
	return heads, err
}

// Log returns the page of a community's log that follows after, without access checks, and whether
// the log continues. It fails with NotFound if the log does not have the position.
func (s *Store) Log(
	ctx context.Context, community tenant.ID, after eventlog.Position,
) (batch *busv1.LogBatch, more bool, err error) {
	err = s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, readLog, community, after.History, after.Seq, logEntries, logBytes)
		if err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		defer rows.Close()
		h, envelopes, unread, err := scanLog(rows, community)
		if err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		if err := h.requirePrimary(); err != nil {
			return err
		}
		if h.start == nil {
			return errUnknownPosition
		}
		upto := min(h.Seq, *h.start+logEntries)
		if unread > 0 {
			upto = unread - 1
		}
		batch = &busv1.LogBatch{
			After:     after.Proto(),
			Upto:      &commonv1.Position{History: h.History, Seq: upto},
			Envelopes: envelopes,
		}
		more = upto < h.Seq
		return nil
	})
	return batch, more, err
}

// scanLog reads the result of readLog. unread is the seq of the first entry that did not fit, or 0.
func scanLog(rows pgx.Rows, community tenant.ID) (h head, envelopes []*commonv1.Envelope, unread int64, err error) {
	for rows.Next() {
		e := &commonv1.Header{Community: int64(community)}
		var raw eventlog.JSON
		err := rows.Scan(&h.standby, &h.History, &h.Seq, &h.start, &e.CommunityAclVersion, &e.HistoryId,
			&e.AuthorizedAt, &e.Seq, &e.Id, &e.Pubkey, &e.CreatedAt, &e.Kind, &e.Channel, &e.ChannelId,
			&e.ChannelAclVersion, &e.Traceparent, &e.DueAt, &raw)
		if err != nil {
			return head{}, nil, 0, err
		}
		if raw == nil {
			return h, envelopes, e.GetSeq(), nil
		}
		envelopes = append(envelopes, &commonv1.Envelope{Header: e, Raw: raw})
	}
	return h, envelopes, 0, rows.Err()
}
