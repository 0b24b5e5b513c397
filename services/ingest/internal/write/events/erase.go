package events

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// A trigger deletes the tags.
var sqlEraseEvents = stmt.Exec2[[]tenant.ID, [][]byte](`
DELETE FROM ingest.events WHERE ctid = ANY (ARRAY(
    SELECT e.ctid FROM unnest($1::bigint[], $2::bytea[]) AS q (community_id, id)
    CROSS JOIN LATERAL (
        SELECT e.ctid FROM ingest.events e WHERE e.community_id = q.community_id AND e.id = q.id OFFSET 0
    ) AS e))`)

// sqlExpireDependents expires the events of kinds $3 that refer to those of the given events that no
// longer exist, or that are hidden without them. That takes effect immediately, and SweepExpired erases them.
// Their number has no limit, so it takes 100 of each kind, and erasing those expires the next 100. The whole key
// comes from d, or the planner could join q first and scan all of the community's events.
var sqlExpireDependents = stmt.Exec3[[]tenant.ID, [][]byte, []nostr.Kind](`
UPDATE ingest.events e SET expires_at = `+access.EraseNow+`
FROM unnest($1::bigint[], $2::bytea[]) AS q (community_id, id)
LEFT JOIN ingest.events_by_id(q.community_id, q.id) AS target ON true
CROSS JOIN unnest($3::integer[]) AS k (kind)
CROSS JOIN LATERAL (
    SELECT t.community_id, t.seq FROM ingest.event_tags t
    WHERE t.key = ingest.index_key(q.community_id, 'e', ingest.tag_key(q.id)) AND t.community_id = q.community_id
        AND t.kind = k.kind
        AND (target.id IS NULL OR `+access.Hidden("target")+`)
        AND (SELECT x.expires_at IS DISTINCT FROM `+access.EraseNow+`
                AND (target.id IS NULL OR NOT `+access.Hidden("x")+`)
            FROM ingest.events x WHERE x.community_id = t.community_id AND x.seq = t.seq)
    LIMIT 100
) AS d
WHERE e.ctid = (SELECT ctid FROM ingest.events WHERE community_id = d.community_id AND seq = d.seq)`,
	stmt.Uses("event_tags_key"))

type eraseAddressesArgs struct {
	Communities []tenant.ID
	Kinds       []int32
	PubKeys     [][]byte
	Ds          [][]byte
	Addressed   [][]byte
}

// sqlEraseAddresses keeps addresses that now point to another version.
var sqlEraseAddresses = stmt.Exec[eraseAddressesArgs](`
DELETE FROM ingest.addresses a
USING unnest(@communities::bigint[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[], @addressed::bytea[])
    AS q (community_id, kind, pubkey, d, id)
WHERE a.ctid = (SELECT ctid FROM ingest.addresses WHERE community_id = q.community_id AND kind = q.kind
    AND pubkey = q.pubkey AND d = q.d AND id = q.id)`)

// storedEvent holds what is needed to erase an event. It does not retain the event's JSON, because
// one transaction can erase many large events.
type storedEvent struct {
	community tenant.ID
	createdAt int64
	id        nostr.ID
	pubkey    nostr.PubKey
	channel   string       // Row.Channel, or else the h tag if it assigns the event to a channel
	address   *address     // nil unless the event is replaceable or addressable
	reaction  *reactionRow // nil unless the event is a reaction with a target
	target    *nostr.ID    // what an event of policy.DependentKinds refers to
	thread    []byte       // policy.ThreadOf
	message   bool         // the event can be part of a thread
	dueAt     int64        // a reminder's due time, or 0

	mentionsFiles bool
	hidden        bool // the deletion's hook has hidden the event, so it stays stored
}

func newStoredEvent(community tenant.ID, ev *nostr.Event) storedEvent {
	st := storedEvent{
		community: community, createdAt: ev.CreatedAt, id: ev.ID, message: policy.CanReply(ev.Kind),
		pubkey: ev.PubKey, thread: policy.ThreadOf(ev), mentionsFiles: len(policy.MentionedFiles(ev)) > 0,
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
	if slices.Contains(policy.DependentKinds, ev.Kind) {
		st.target = policy.FirstReference(ev)
	}
	if ev.Kind == nostr.KindReminder {
		// A reminder with a malformed time was never scheduled.
		st.dueAt, _, _ = ev.NotBefore()
	}
	return st
}

// Row is a stored event as a statement returns it.
type Row struct {
	// N, if the statement has it, is the 1-based index of the argument that selected the event.
	N           int
	CommunityID tenant.ID
	Body        commitlog.JSON
	// Hidden, if the statement has it, is access.Hidden.
	Hidden bool
	// Channel, if the statement has it, is the h value of the event's channel, which it may have inherited.
	Channel string
}

// collectStored scans (ordinal, community_id, body) rows and calls found with each 0-based index and
// event.
func collectStored(found func(i int, st storedEvent)) func(Row) error {
	return collectWithinLimit(found, func() {})
}

// collectWithinLimit is like collectStored but calls skipped for rows whose body is NULL.
func collectWithinLimit(found func(i int, st storedEvent), skipped func()) func(Row) error {
	return func(row Row) error {
		if row.Body == nil {
			skipped()
			return nil
		}
		// Decode without limits, which may have been lowered since the event was stored.
		ev, err := wire.DecodeEvent(row.Body, wire.Limits{})
		if err != nil {
			return fmt.Errorf("decode stored event: %w", err)
		}
		st := newStoredEvent(row.CommunityID, ev)
		st.channel = cmp.Or(row.Channel, st.channel)
		found(row.N-1, st)
		return nil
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
	communities := make([]tenant.ID, len(list))
	ids := make([][]byte, len(list))
	a := newAddressColumns(0)
	var addressed [][]byte
	for i, st := range list {
		communities[i] = st.community
		ids[i] = bytesOf(st.id)
		if st.address != nil {
			a.add(*st.address)
			addressed = append(addressed, ids[i])
		}
		if withAddresses && st.address != nil && st.address.kind == nostr.KindMetadata {
			names.QueueForget(b, st.community, st.pubkey)
		}
	}
	if withAddresses && len(addressed) > 0 {
		sqlEraseAddresses(eraseAddressesArgs{
			Communities: a.communities, Kinds: a.kinds, PubKeys: a.pubkeys, Ds: a.ds, Addressed: addressed,
		}).Queue(b)
	}
	queueEraseReactions(b, list)
	queueEraseReplies(b, list)
	queueEraseAttachments(b, list)
	queueCancel(b, list)
	sqlEraseEvents(communities, ids).Queue(b)
	if withAddresses {
		queueExpireDependents(b, list)
	}
}

// queueExpireDependents expires the dependents of erased events, and the siblings of erased dependents
// whose target is gone.
func queueExpireDependents(b *pgx.Batch, erased []storedEvent) {
	var communities []tenant.ID
	var ids [][]byte
	seen := map[policy.EventKey]bool{}
	for _, st := range erased {
		for _, id := range []*nostr.ID{&st.id, st.target} {
			if id == nil || st.channel == "" {
				continue
			}
			if key := (policy.EventKey{Community: st.community, ID: *id}); !seen[key] {
				seen[key] = true
				communities = append(communities, st.community)
				ids = append(ids, bytesOf(*id))
			}
		}
	}
	if len(ids) > 0 {
		sqlExpireDependents(communities, ids, policy.DependentKinds).Queue(b)
	}
}
