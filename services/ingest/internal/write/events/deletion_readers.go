package events

import (
	"bytes"
	"context"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type targetReadersArgs struct {
	Community tenant.ID
	IDs       [][]byte
	Kinds     []int32
	PubKeys   [][]byte
	Ds        [][]byte
	// Repositories has the name in each address of a repository, and "" for other addresses.
	Repositories []string
}

// target is what the relay knows about one e or a tag of a deletion.
type target struct {
	ByAddress bool
	// Known is false if nothing is stored there, or if its channel has been erased.
	Known bool
	// ID is nil if no event is stored.
	ID   []byte
	Kind nostr.Kind
	// Readers is empty unless the event has a restricted audience.
	Readers [][]byte

	H                         string
	ChannelID                 int64
	Private, Archived, System bool
	ACLVersion                uint64
}

// sqlTargetReaders returns one row for each ID and each address. A hosted repository's address has the repository's
// channel, even if its announcement is gone. A gift wrap's author is a one-time key, which reads nothing.
var sqlTargetReaders = stmt.Query[targetReadersArgs, target](`
SELECT t.by_address, c.id IS NOT NULL OR t.id IS NOT NULL AND t.channel_id IS NULL AS known, t.id,
    coalesce(t.kind, 0) AS kind,
    CASE WHEN t.kind = 1059 THEN t.audience WHEN t.audience IS NOT NULL THEN t.audience || t.pubkey END AS readers,
    coalesce(c.h, '') AS h, coalesce(c.id, 0) AS channel_id, coalesce(c.visibility = 'private', false) AS private,
    c.archived_at IS NOT NULL AS archived, coalesce(c.acl_version, 0) AS acl_version,
    c.type IS NOT DISTINCT FROM '` + access.SystemType + `' AS system
FROM (
    SELECT false AS by_address, q.n, e.id, e.kind, e.pubkey, e.audience, e.channel_id
    FROM unnest(@ids::bytea[]) WITH ORDINALITY AS q (id, n)
    LEFT JOIN ingest.events_by_id(@community, q.id) AS e ON true
    UNION ALL
    SELECT true, q.n, e.id, q.kind, e.pubkey, e.audience, coalesce(r.channel_id, e.channel_id)
    FROM unnest(@kinds::integer[], @pubkeys::bytea[], @ds::bytea[], @repositories::text[])
        WITH ORDINALITY AS q (kind, pubkey, d, name, n)
    LEFT JOIN LATERAL (
        SELECT channel_id, owner || former_owners AS owners FROM media.repositories
        WHERE q.name <> '' AND community_id = @community AND name = q.name OFFSET 0
    ) AS r ON q.pubkey = ANY (r.owners)
    LEFT JOIN ingest.addresses_by_key(@community, q.kind, q.pubkey, q.d) AS a ON true
    LEFT JOIN ingest.events_by_id(@community, a.id) AS e ON true
) AS t
LEFT JOIN ingest.channels_by_id(@community, t.channel_id) AS c ON true
ORDER BY t.by_address, t.n`)

// queueTargetReaders sets e.targets. The community lock covers their channels.
func queueTargetReaders(b *pgx.Batch, e *entry) {
	a := deletionAddresses(e)
	_, ids, _ := deletionColumns(e)
	var repositories []string
	for _, at := range e.Deletion.Addresses {
		repositories = append(repositories, at.Repository())
	}
	sqlTargetReaders(targetReadersArgs{
		Community: e.Community, IDs: ids, Kinds: a.kinds, PubKeys: a.pubkeys, Ds: a.ds, Repositories: repositories,
	}).QueueEach(b, func(t target) error {
		e.targets = append(e.targets, t)
		return nil
	})
}

// targetGroup holds the targets of a deletion that have the same readers.
type targetGroup struct {
	h       string
	channel policy.Channel
	// readers is empty unless the group has a restricted audience. It then includes the deletion's author.
	readers [][]byte
	// ids and kinds are the e and k tags of the events that the deletion erases.
	ids, kinds nostr.Tags
}

// groupTargets groups the targets of a deletion by their readers. It omits IDs that the deletion does not erase,
// so that a hidden event looks like a missing one.
func (e *entry) groupTargets() (groups []*targetGroup) {
	erased := make(map[string]bool, len(e.erase))
	for _, st := range e.erase {
		erased[string(st.id[:])] = true
	}
	listed := map[string]bool{} // an event can be targeted by both ID and address
	byReaders := map[string]*targetGroup{}
	for _, t := range e.targets {
		id := string(t.ID)
		if !t.ByAddress && !erased[id] && e.Import == nil {
			continue
		}
		g := e.readersOf(t)
		key := g.h + "/" + string(slices.Concat(g.readers...))
		if byReaders[key] == nil {
			byReaders[key] = g
			groups = append(groups, g)
		}
		if erased[id] && !listed[id] {
			listed[id] = true
			byReaders[key].add(t)
		}
	}
	return groups
}

func (g *targetGroup) add(t target) {
	g.ids = append(g.ids, nostr.Tag{"e", nostr.ID(t.ID).String()})
	k := strconv.Itoa(int(t.Kind))
	if !slices.ContainsFunc(g.kinds, func(tag nostr.Tag) bool { return tag.Value() == k }) {
		g.kinds = append(g.kinds, nostr.Tag{"k", k})
	}
}

// readersOf returns an empty group with the readers of t. If those are unknown, it has only the deletion's author.
func (e *entry) readersOf(t target) *targetGroup {
	author := e.Event.PubKey[:]
	rules := kind.Of(t.Kind)
	isPublicKind := rules.Readers == kind.Public
	switch {
	case t.Known:
	case t.ByAddress && isPublicKind && rules.Scope == kind.Global:
		return &targetGroup{}
	case isPublicKind && e.Import != nil && (e.Channel != "" || e.Import.PublicSource): // its relay has checked the tag
		return &targetGroup{h: e.Channel, channel: e.channel}
	default:
		return &targetGroup{readers: [][]byte{author}}
	}
	g := &targetGroup{h: t.H, channel: policy.Channel{
		ID: t.ChannelID, Private: t.Private, Archived: t.Archived, System: t.System, ACLVersion: t.ACLVersion,
	}}
	if len(t.Readers) > 0 || rules.Readers.IsPrivate() { // an event can be older than its kind's restriction
		readers := append(slices.Clone(t.Readers), author)
		slices.SortFunc(readers, bytes.Compare)
		g.readers = slices.CompactFunc(readers, bytes.Equal)
	}
	return g
}

// address decides who reads an accepted deletion. If its targets have the same readers, and no h tag says otherwise,
// the request goes to those. If not, only its author reads it, because it would show each group what the others had.
// Whenever a group does not get the request, the relay signs one that has only that group's targets, and no reason.
func (t *transaction) address(ctx context.Context, tx *txn.Tx, e *entry, groups []*targetGroup) error {
	if !e.verdict.Accepted() {
		return nil
	}
	if e.Import == nil {
		e.withheld = e.withheld || e.bypassesRestriction(&t.state)
	}
	own := &targetGroup{readers: [][]byte{e.Event.PubKey[:]}}
	if len(groups) == 1 && (e.Channel == "" || e.Channel == groups[0].h) {
		own = groups[0]
	}
	moved := *e.ValidatedEvent
	moved.Channel = own.h
	e.ValidatedEvent = &moved
	e.channel = own.channel
	e.readers = own.readers
	if e.Import != nil { // nobody has seen the targets here
		e.withholdImported()
		return nil
	}
	for _, g := range groups {
		isTold := !e.withheld && (g == own || len(g.readers) == 1)
		if isTold || len(g.ids) == 0 {
			continue
		}
		// Buzz's apps need the k tag in a deletion that someone other than the target's author has signed.
		tags := slices.Concat(g.ids, g.kinds)
		if g.h != "" {
			tags = append(tags, nostr.Tag{"h", g.h})
			key := policy.ChannelKey{Community: e.Community, H: g.h}
			if _, loaded := t.state.Channels[key]; !loaded {
				t.state.Channels[key] = g.channel
			}
		}
		tx.Emit(txn.Draft{Kind: nostr.KindDeletion, Tags: tags, Channel: g.h, Readers: g.readers})
	}
	return t.sign(ctx, tx, e.Traceparent, e.Deletion.NoticeBytes())
}
