package storetest

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// Count runs a query that returns one integer.
func (f *Fixture) Count(query string, args ...any) int {
	f.T.Helper()
	var n int
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), query, args...).Scan(&n))
	return n
}

// OutboxRows returns the number of unpublished batches.
func (f *Fixture) OutboxRows() int { return f.Count(`SELECT count(*) FROM ingest.outbox`) }

// ACLVersion returns a community's ACL version.
func (f *Fixture) ACLVersion(community int64) uint64 {
	f.T.Helper()
	var v uint64
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `SELECT acl_version FROM ingest.communities WHERE id = $1`,
		community).Scan(&v))
	return v
}

// MemberList returns the roles in a community's signed member list, by hex public key.
func (f *Fixture) MemberList(community int64) map[string]string {
	f.T.Helper()
	var raw []byte
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(),
		`SELECT raw FROM ingest.events WHERE community_id = $1 AND kind = 13534`, community).Scan(&raw))
	ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	require.NoError(f.T, err)
	require.NoError(f.T, ev.Verify())
	list := map[string]string{}
	for tag := range ev.Tags.All("member") {
		list[tag[1]] = tag[2]
	}
	return list
}

// StoredIn returns the h value of the channel that an event is stored in, or "".
func (f *Fixture) StoredIn(c *policy.Candidate) string {
	f.T.Helper()
	var h string
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `
SELECT coalesce(c.h, '')
FROM ingest.events e LEFT JOIN ingest.channels c ON c.community_id = e.community_id AND c.id = e.channel_id
WHERE e.community_id = $1 AND e.id = $2`, c.Community, c.Event.ID[:]).Scan(&h))
	return h
}

// RequireStored checks that exactly these events are stored, with no missing or orphaned ID, tag or
// address rows.
func (f *Fixture) RequireStored(want ...*policy.Candidate) {
	f.T.Helper()
	rows, err := f.Admin.Query(f.T.Context(), `SELECT encode(id, 'hex') FROM ingest.events`)
	require.NoError(f.T, err)
	got := []string{}
	for rows.Next() {
		var id string
		require.NoError(f.T, rows.Scan(&id))
		got = append(got, id)
	}
	require.NoError(f.T, rows.Err())
	ids := []string{}
	tags := 0
	addresses := 0
	for _, c := range want {
		ids = append(ids, c.Event.ID.String())
		tags += indexedTags(c.Event)
		if _, ok := c.Addressed(); ok {
			addresses++
		}
	}
	require.ElementsMatch(f.T, ids, got, "events")
	require.Equal(f.T, len(want), f.Count(`SELECT count(*) FROM ingest.event_ids`), "ids")
	require.Equal(f.T, tags, f.Count(`SELECT count(*) FROM ingest.event_tags`), "tags")
	require.Equal(f.T, addresses, f.Count(`SELECT count(*) FROM ingest.addresses`), "addresses")
	require.Equal(f.T, len(want), f.Count(`
SELECT count(*) FROM ingest.events e
    JOIN ingest.event_ids i USING (community_id, id, created_at)`), "events with a matching ID row")
}

// Envelopes decodes an outbox row by partition.
func Envelopes(tb testing.TB, row *outbox.Row) map[uint32][]*commonv1.Envelope {
	tb.Helper()
	got := map[uint32][]*commonv1.Envelope{}
	for _, p := range row.Messages {
		var batch busv1.EnvelopeBatch
		require.NoError(tb, proto.Unmarshal(p.Data, &batch))
		require.NotEmpty(tb, batch.GetEnvelopes())
		require.NotContains(tb, got, p.Partition)
		got[p.Partition] = batch.GetEnvelopes()
	}
	return got
}

// CountPublished counts the envelopes of the given kinds in an outbox row.
func (f *Fixture) CountPublished(row *outbox.Row, kinds ...nostr.Kind) (n int) {
	f.T.Helper()
	for _, list := range Envelopes(f.T, row) {
		for _, e := range list {
			if slices.Contains(kinds, nostr.Kind(e.GetHeader().GetKind())) {
				n++
			}
		}
	}
	return n
}

// indexedTags returns the number of ingest.event_tags rows that ev should have.
func indexedTags(ev *nostr.Event) int {
	distinct := map[[2]string]bool{}
	for _, tag := range ev.Tags {
		if len(tag) > 1 && nostr.IsIndexed(tag[0]) && tag[0] != "h" {
			distinct[[2]string(tag)] = true
		}
	}
	if _, ok := kind.Mark(ev); ok {
		return len(distinct) + 1
	}
	return len(distinct)
}

// AuditRecords returns all audit records in the commit log, oldest first.
func (f *Fixture) AuditRecords() (records []*busv1.AuditRecord) {
	f.T.Helper()
	rows, err := f.Admin.Query(f.T.Context(), `SELECT audit FROM commitlog.batches WHERE audit IS NOT NULL ORDER BY id`)
	require.NoError(f.T, err)
	batches, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
	require.NoError(f.T, err)
	for _, data := range batches {
		var batch busv1.AuditBatch
		require.NoError(f.T, proto.Unmarshal(data, &batch))
		records = append(records, batch.GetRecords()...)
	}
	return records
}
