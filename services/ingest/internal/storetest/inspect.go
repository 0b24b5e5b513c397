package storetest

import (
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Count runs a query that returns one integer.
func (f *Fixture) Count(query string, args ...any) int {
	f.T.Helper()
	var n int
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), query, args...).Scan(&n))
	return n
}

// LogLength returns the number of entries that were ever appended, in all communities.
func (f *Fixture) LogLength() int { return f.Count(`SELECT sum(seq) FROM commitlog.heads`) }

// ACLVersion returns a community's ACL version.
func (f *Fixture) ACLVersion(community tenant.ID) uint64 {
	f.T.Helper()
	var v uint64
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `SELECT acl_version FROM ingest.communities WHERE id = $1`,
		community).Scan(&v))
	return v
}

// MemberList returns the roles in a community's signed member list, by hex public key.
func (f *Fixture) MemberList(community tenant.ID) map[string]string {
	f.T.Helper()
	var raw commitlog.JSON
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(),
		`SELECT body FROM ingest.events WHERE community_id = $1 AND kind = 13534`, community).Scan(&raw))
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
func (f *Fixture) StoredIn(ve *policy.ValidatedEvent) string {
	f.T.Helper()
	var h string
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `
SELECT coalesce(c.h, '')
FROM ingest.events e LEFT JOIN ingest.channels c ON c.community_id = e.community_id AND c.id = e.channel_id
WHERE e.community_id = $1 AND e.id = $2`, ve.Community, ve.Event.ID[:]).Scan(&h))
	return h
}

// ChannelEvents returns the stored events of a kind in channel h of the default community, in the
// order of their commits.
func (f *Fixture) ChannelEvents(h string, kind nostr.Kind) (list []*nostr.Event) {
	f.T.Helper()
	rows, err := f.Admin.Query(f.T.Context(), `
SELECT e.body FROM ingest.events e JOIN ingest.channels c ON c.community_id = e.community_id AND c.id = e.channel_id
WHERE c.community_id = $1 AND c.h = $2 AND e.kind = $3 AND c.deleted_at IS NULL AND NOT `+access.Hidden("e")+`
ORDER BY e.seq`, f.Community, h, kind)
	require.NoError(f.T, err)
	bodies, err := pgx.CollectRows(rows, pgx.RowTo[commitlog.JSON])
	require.NoError(f.T, err)
	for _, raw := range bodies {
		ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
		require.NoError(f.T, err)
		require.NoError(f.T, ev.Verify())
		list = append(list, ev)
	}
	return list
}

// ChannelMembers returns the roles in a channel's signed member list, by hex public key. It first
// signs the lists that were deferred.
func (f *Fixture) ChannelMembers(h string) map[string]string {
	f.T.Helper()
	f.MakeListsDue()
	f.drain(f.Channels.SignMemberLists)
	lists := f.ChannelEvents(h, nostr.KindChannelMembers)
	require.Len(f.T, lists, 1)
	roles := map[string]string{}
	for tag := range lists[0].Tags.All("p") {
		require.NotContains(f.T, roles, tag[1])
		roles[tag[1]] = tag[3]
	}
	return roles
}

// RequireStored checks that exactly these events are stored, with no missing or orphaned tag or
// address rows.
func (f *Fixture) RequireStored(want ...*policy.ValidatedEvent) {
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
	require.Equal(f.T, tags, f.Count(`SELECT count(*) FROM ingest.event_tags`), "tags")
	require.Equal(f.T, addresses, f.Count(`SELECT count(*) FROM ingest.addresses`), "addresses")
}

// Envelopes returns the published envelopes, ordered by community and position.
func Envelopes(published events.Published) (all []*commonv1.Envelope) {
	for _, community := range slices.Sorted(maps.Keys(published)) {
		all = append(all, published[community].GetEnvelopes()...)
	}
	return all
}

// CountPublished counts the published envelopes of the given kinds.
func (f *Fixture) CountPublished(published events.Published, kinds ...nostr.Kind) (n int) {
	for _, e := range Envelopes(published) {
		if slices.Contains(kinds, nostr.Kind(e.GetHeader().GetKind())) {
			n++
		}
	}
	return n
}

// indexedTags returns the number of ingest.event_tags rows that ev should have.
func indexedTags(ev *nostr.Event) int {
	distinct := map[[2]string]bool{}
	for _, tag := range ev.Tags {
		if code, ok := nostr.TagCode(tag.Key()); ok && len(tag) > 1 && code != 'h' {
			distinct[[2]string(tag)] = true
		}
	}
	n := len(distinct)
	_, inChannel := ev.Channel()
	canMention := inChannel && (ev.Kind == nostr.KindMessageEdit || slices.Contains(api.MessageKinds(), ev.Kind))
	for tag := range distinct {
		if canMention && (tag[0] == "p" || tag[0] == api.GroupTag) {
			n++ // see commitlog.ChannelMask
		}
	}
	return n
}

// AuditRecords returns all queued audit records, oldest first.
func (f *Fixture) AuditRecords() (records []*busv1.AuditRecord) {
	f.T.Helper()
	rows, err := f.Admin.Query(f.T.Context(), `SELECT records FROM commitlog.audit_records ORDER BY id`)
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
