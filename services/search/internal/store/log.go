package store

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Limits of a page of the log: entries scanned, and bytes of JSON returned.
const (
	logEntries = 1024
	logBytes   = 1 << 20
)

var errUnknownPosition = fault.New(fault.NotFound, "the log does not know this position")

type readHeadsRow struct {
	Standby     bool
	CommunityID tenant.ID
	Epoch       int64
	Seq         int64
}

var sqlReadHeads = stmt.Query1[[]int64, readHeadsRow](`
SELECT pg_catalog.pg_is_in_recovery() AS standby, h.community_id, h.history AS epoch, h.seq
FROM unnest($1::bigint[]) AS q (id)
CROSS JOIN LATERAL (SELECT * FROM commitlog.heads h WHERE h.community_id = q.id OFFSET 0) AS h`)

type readLogArgs struct {
	Community  tenant.ID
	Epoch      int64
	Seq        int64
	LogEntries int
	LogBytes   int
}

type logRow struct {
	commonv1.Header
	Standby         bool
	HeadEpoch, Head int64
	Start           *int64
	Body            commitlog.JSON
}

// sqlReadLog selects what can still be delivered of the @log_entries entries after the position
// (@epoch, @seq). body is NULL once the total size exceeds @log_bytes, except in the first row. If
// there are no entries, it returns one row whose seq is 0.
//
// A summary's root is its e tag, which commitlog.Pack stores as a marker and 32 bytes. Packing at most
// halves the size of the JSON.
var sqlReadLog = stmt.Query[readLogArgs, *logRow](`
WITH head AS MATERIALIZED (
    SELECT h.history AS head_epoch, h.seq AS head, commitlog.resolve(@community, @epoch, @seq) AS start,
        (SELECT c.acl_version FROM ingest.communities c WHERE c.id = @community) AS acl_version,
        `+postgres.Epoch+` AS epoch, (extract(epoch FROM now()) * 1000000)::bigint AS read_at
    FROM commitlog.heads h WHERE h.community_id = @community
)
SELECT pg_catalog.pg_is_in_recovery() AS standby, s.head_epoch, s.head, s.start,
    s.acl_version AS community_acl_version,
    s.epoch, s.read_at AS authorized_at, coalesce(x.seq, 0) AS seq, x.id, x.pubkey,
    coalesce(x.created_at, 0) AS created_at, coalesce(x.kind, 0) AS kind, coalesce(x.h, '') AS channel,
    coalesce(x.channel_id, 0) AS channel_id, coalesce(x.acl_version, 0) AS channel_acl_version, coalesce(x.traceparent,
        '') AS traceparent, x.readers,
    coalesce(extract(epoch FROM x.committed_at) * 1000000, 0)::bigint AS committed_at,
    x.type IS NOT DISTINCT FROM '`+access.SystemType+`' AS system_channel,
    coalesce(x.due_at, 0) AS due_at, CASE WHEN x.total <= @log_bytes OR x.total = x.size THEN x.body END AS body
FROM head s LEFT JOIN LATERAL (
    SELECT e.*, ch.h, ch.type, ch.acl_version, sum(e.size) OVER (ORDER BY e.seq ROWS UNBOUNDED PRECEDING) AS total
    FROM (
        SELECT e.seq, e.id, e.pubkey, e.created_at, e.kind, e.channel_id, e.traceparent, NULL::bigint AS due_at,
            e.committed_at, e.size, e.body,
            CASE WHEN `+access.Confined("e")+` THEN e.audience || e.pubkey END AS readers
        FROM ingest.events e
        WHERE e.community_id = @community AND e.seq > s.start AND e.seq <= s.start + @log_entries AND NOT e.imported
            AND `+access.Live("@community", "e", access.DatabaseTime)+`
        UNION ALL
        SELECT k.seq, k.id, k.pubkey, k.created_at, k.kind, k.channel_id, NULL, k.due_at, k.committed_at,
            coalesce(2 * octet_length(k.body), e.size), coalesce(k.body, e.body), NULL
        FROM commitlog.entries k
        CROSS JOIN ingest.events_by_id(@community, CASE k.type WHEN 'reminder' THEN k.id
            ELSE substr(k.body, position('["e","'::bytea IN k.body) + 7, 32) END) AS e
        WHERE k.community_id = @community AND k.seq > s.start AND k.seq <= s.start + @log_entries
            AND k.type IN ('summary', 'reminder')
            AND `+access.Live("@community", "e", access.DatabaseTime)+`
        UNION ALL
        SELECT k.seq, k.id, k.pubkey, k.created_at, k.kind, k.channel_id, NULL, NULL, k.committed_at,
            2 * octet_length(k.body), k.body, NULL
        FROM commitlog.entries k
        WHERE k.community_id = @community AND k.seq > s.start AND k.seq <= s.start + @log_entries AND k.type = 'notice'
    ) AS e
    LEFT JOIN ingest.channels_by_id(@community, e.channel_id) AS ch ON true
    WHERE e.channel_id IS NULL OR ch.h IS NOT NULL
) AS x ON true
ORDER BY x.seq`, stmt.Uses("entries_pkey", "events_pkey"))

// Heads returns the end of the log of each community that exists.
func (s *Store) Heads(ctx context.Context, communities []int64) (heads map[int64]*commonv1.Position, err error) {
	err = s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		heads = make(map[int64]*commonv1.Position, len(communities))
		var h head
		err = sqlReadHeads(communities).Each(ctx, conn, func(row readHeadsRow) error {
			h.standby = row.Standby
			h.Epoch = row.Epoch
			h.Seq = row.Seq
			heads[int64(row.CommunityID)] = h.Proto()
			return h.requirePrimary()
		})
		return err
	})
	return heads, err
}

// Log returns the page of a community's log that follows after, without access checks, and whether
// the log continues. It fails with NotFound if the log does not have the position.
func (s *Store) Log(
	ctx context.Context, community tenant.ID, after commitlog.Position,
) (batch *busv1.LogBatch, more bool, err error) {
	err = s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		args := readLogArgs{
			Community: community, Epoch: after.Epoch, Seq: after.Seq, LogEntries: logEntries,
			LogBytes: logBytes,
		}
		rows, err := sqlReadLog(args).All(ctx, conn)
		if err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		h, envelopes, unread := scanLog(rows, community)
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
			Upto:      &commonv1.Position{Epoch: h.Epoch, Seq: upto},
			Envelopes: envelopes,
		}
		more = upto < h.Seq
		return nil
	})
	return batch, more, err
}

// scanLog reads the result of readLog. unread is the seq of the first entry that did not fit, or 0.
func scanLog(rows []*logRow, community tenant.ID) (h head, envelopes []*commonv1.Envelope, unread int64) {
	for _, row := range rows {
		h.standby = row.Standby
		h.Epoch = row.HeadEpoch
		h.Seq = row.Head
		h.start = row.Start
		row.Community = int64(community)
		if row.Body == nil {
			return h, envelopes, row.GetSeq()
		}
		envelopes = append(envelopes, &commonv1.Envelope{Header: &row.Header, Raw: row.Body})
	}
	return h, envelopes, 0
}
