package events

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

const (
	// The time range lets the planner skip other partitions. Index: events_time.
	sqlEraseEvents = `
DELETE FROM ingest.events e
USING unnest($1::bigint[], $2::bigint[], $3::bytea[]) AS q (community_id, created_at, id)
WHERE e.community_id = q.community_id AND e.created_at = q.created_at AND e.id = q.id
    AND e.created_at BETWEEN $4 AND $5`

	// Index: event_ids_pkey.
	sqlEraseIDs = `
DELETE FROM ingest.event_ids i
USING unnest($1::bigint[], $2::bytea[]) AS q (community_id, id)
WHERE i.community_id = q.community_id AND i.id = q.id`

	// The caller recomputes the tags from the event, because an index on id would slow down every
	// insert.
	// Index: event_tags_value.
	sqlEraseTags = `
DELETE FROM ingest.event_tags t
USING unnest($1::bigint[], $2::text[], $3::bytea[], $4::bigint[], $5::bytea[])
    AS q (community_id, name, value, created_at, id)
WHERE t.community_id = q.community_id AND t.name = q.name AND t.value = q.value
    AND t.created_at = q.created_at AND t.id = q.id AND t.created_at BETWEEN $6 AND $7`

	// Expires the events of kinds $3 that refer to the given events. That hides them immediately, and
	// SweepExpired erases them in pages, however many there are. The whole key comes from d, or the
	// planner could join q first and scan all of the community's events.
	// Indexes: event_tags_value, events_time.
	sqlExpireDependents = `
UPDATE ingest.events e SET expires_at = 1
FROM unnest($1::bigint[], $2::bytea[]) AS q (community_id, value)
CROSS JOIN LATERAL (
    SELECT t.community_id, t.created_at, t.id FROM ingest.event_tags t
    WHERE t.community_id = q.community_id AND t.name = 'e' AND t.value = q.value AND t.kind = ANY ($3::integer[])
    OFFSET 0
) AS d
WHERE e.community_id = d.community_id AND e.created_at = d.created_at AND e.id = d.id`

	// Keeps addresses that now point to another version. Index: addresses_pkey.
	sqlEraseAddresses = `
DELETE FROM ingest.addresses a
USING unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[], $5::bytea[])
    AS q (community_id, kind, pubkey, d, id)
WHERE a.community_id = q.community_id AND a.kind = q.kind AND a.pubkey = q.pubkey AND a.d = q.d AND a.id = q.id`
)

// storedEvent holds what is needed to erase an event. It does not retain the event's JSON, because
// one transaction can erase many large events.
type storedEvent struct {
	community int64
	createdAt int64
	id        nostr.ID
	pubkey    nostr.PubKey
	channel   string   // the h tag, if it assigns the event to a channel
	address   *address // nil unless the event is replaceable or addressable
	tags      []tagRow
	reaction  *reactionRow // nil unless the event is a reaction with a target
	message   bool         // the event can be part of a thread
	dueAt     int64        // a reminder's due time, or 0

	mentionsFiles bool
}

func newStoredEvent(community int64, ev *nostr.Event) storedEvent {
	st := storedEvent{
		community: community, createdAt: ev.CreatedAt, id: ev.ID, tags: tagRows(ev), message: policy.IsMessage(ev.Kind),
		pubkey: ev.PubKey, mentionsFiles: len(policy.MentionedFiles(ev)) > 0,
	}
	if h, ok := ev.Channel(); ok && kind.Of(ev.Kind).Scope != kind.Global {
		st.channel = strings.Clone(h)
	}
	if _, ok := policy.CoordinateOf(ev); ok {
		at := addressOf(community, ev)
		st.address = &at
	}
	if r, ok := policy.ReactionOf(ev); ok {
		st.reaction = &reactionRow{r, community, ev.PubKey, ev.ID}
	}
	if ev.Kind == nostr.KindReminder {
		// A reminder with a malformed time was never scheduled.
		st.dueAt, _, _ = ev.NotBefore()
	}
	return st
}

// collectStored scans (ordinal, community_id, raw) rows and calls found with each 0-based index and
// event.
func collectStored(found func(i int, st storedEvent)) func(pgx.Rows) error {
	return collectWithinLimit(found, func() {})
}

// collectWithinLimit is like collectStored but calls skipped for rows whose raw is NULL.
func collectWithinLimit(found func(i int, st storedEvent), skipped func()) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		var n, community int64
		var raw pgtype.DriverBytes // valid until the next row
		_, err := pgx.ForEachRow(rows, []any{&n, &community, &raw}, func() error {
			if raw == nil {
				skipped()
				return nil
			}
			// Decode without limits, which may have been lowered since the event was stored.
			ev, err := wire.DecodeEvent(raw, wire.Limits{})
			if err != nil {
				return fmt.Errorf("decode stored event: %w", err)
			}
			found(int(n-1), newStoredEvent(community, ev))
			return nil
		})
		return err
	}
}

// erase runs queueErase in its own round trip.
func erase(ctx context.Context, conn *pgx.Conn, list []storedEvent) error {
	b := &pgx.Batch{}
	queueErase(b, list, true)
	return conn.SendBatch(ctx, b).Close()
}

// queueErase deletes events and their dependent rows, ignoring missing ones. withAddresses is false
// if newer versions have taken over their addresses.
func queueErase(b *pgx.Batch, list []storedEvent, withAddresses bool) {
	if len(list) == 0 {
		return
	}
	communities := make([]int64, len(list))
	created := make([]int64, len(list))
	ids := make([][]byte, len(list))
	tags := newTagColumns(4 * len(list))
	a := newAddressColumns(0)
	var referable [][]byte // e tag keys of the events in channels
	var referableIn []int64
	var addressed [][]byte
	for i, st := range list {
		communities[i] = st.community
		created[i] = st.createdAt
		ids[i] = bytesOf(st.id)
		for _, r := range st.tags {
			tags.add(st.community, r, st.createdAt, ids[i], 0) // sqlEraseTags does not use the kind
		}
		if st.channel != "" && withAddresses {
			referable = append(referable, postgres.TagKey(st.id.String()))
			referableIn = append(referableIn, st.community)
		}
		if st.address != nil {
			a.add(*st.address)
			addressed = append(addressed, ids[i])
		}
	}
	if withAddresses && len(addressed) > 0 {
		b.Queue(sqlEraseAddresses, a.communities, a.kinds, a.pubkeys, a.ds, addressed)
	}
	if len(referable) > 0 {
		b.Queue(sqlExpireDependents, referableIn, referable, policy.DependentKinds)
	}
	queueEraseReactions(b, list)
	queueEraseReplies(b, list)
	queueEraseAttachments(b, list)
	queueCancel(b, list)
	b.Queue(sqlEraseIDs, communities, ids)
	oldest := slices.Min(created)
	newest := slices.Max(created)
	b.Queue(sqlEraseEvents, communities, created, ids, oldest, newest)
	if len(tags.names) > 0 {
		b.Queue(sqlEraseTags, tags.communities, tags.names, tags.values, tags.created, tags.ids, oldest, newest)
	}
}

// tagColumns holds ingest.event_tags rows as array parameters.
type tagColumns struct {
	communities []int64
	names       []string
	values      [][]byte
	created     []int64
	ids         [][]byte
	kinds       []int32
}

func newTagColumns(n int) *tagColumns {
	return &tagColumns{
		make([]int64, 0, n), make([]string, 0, n), make([][]byte, 0, n),
		make([]int64, 0, n), make([][]byte, 0, n), make([]int32, 0, n),
	}
}

func (c *tagColumns) add(community int64, r tagRow, createdAt int64, id []byte, k nostr.Kind) {
	c.communities = append(c.communities, community)
	c.names = append(c.names, r.name)
	c.values = append(c.values, r.key)
	c.created = append(c.created, createdAt)
	c.ids = append(c.ids, id)
	c.kinds = append(c.kinds, int32(k))
}

func (c *tagColumns) addEvent(community int64, ev *nostr.Event) {
	for _, r := range tagRows(ev) {
		c.add(community, r, ev.CreatedAt, ev.ID[:], ev.Kind)
	}
}

// tagRow is an indexed tag. name is a single letter or kind.MarkName, and key is the
// postgres.TagKey of the tag's first value.
type tagRow struct {
	name string
	key  []byte
}

// tagRows returns a row for each distinct single-letter tag that has a value, and one for the
// event's audience mark. It omits h tags, because queries match the channel_id column. The rows
// share no memory with ev.
func tagRows(ev *nostr.Event) []tagRow {
	type seenRow struct {
		letter byte
		key    string
	}
	var seen map[seenRow]struct{}
	var rows []tagRow
	for _, t := range ev.Tags {
		if len(t) < 2 || !nostr.IsIndexed(t[0]) || t[0] == "h" {
			continue
		}
		r := tagRow{string([]byte{t[0][0]}), postgres.TagKey(t[1])}
		if seen == nil {
			seen = make(map[seenRow]struct{}, len(ev.Tags))
		}
		s := seenRow{t[0][0], string(r.key)}
		if _, ok := seen[s]; ok {
			continue
		}
		seen[s] = struct{}{}
		rows = append(rows, r)
	}
	if mark, ok := kind.Mark(ev); ok {
		rows = append(rows, tagRow{kind.MarkName, postgres.TagKey(mark)})
	}
	return rows
}
