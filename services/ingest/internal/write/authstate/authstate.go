// Package authstate loads the policy.State needed to authorize a batch of events. It only queues
// queries, so callers can send them in the same round trip as BEGIN and their locks. The state is
// complete once the results have been read.
//
// Most events need only their author's permission. A [Cache] keeps permissions, so that such events can
// be authorized without a query.
package authstate

import (
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Queue adds the queries that fill st for events that will be committed, and has cache keep the
// permissions.
func Queue(b *pgx.Batch, st *policy.State, validated []*policy.ValidatedEvent, cache *Cache) {
	QueuePermissions(b, st, validated, cache)
	q := newQuery(validated)
	q.queueEvents(b, st)
	q.queueReferences(b, st)
	if !slices.ContainsFunc(validated, func(ve *policy.ValidatedEvent) bool { return !Plain(ve) }) {
		return
	}
	q.queueHosts(b, st)
	q.queueVanishedRecipients(b, st)
	q.queueAddresses(b, st)
	q.queueTargets(b, st)
	q.queueSubjects(b, st)
	q.queueAttachments(b, st)
}

// QueuePermissions is like Queue but loads only the permissions.
func QueuePermissions(b *pgx.Batch, st *policy.State, validated []*policy.ValidatedEvent, cache *Cache) {
	*st = newState()
	queuePermissions(b, st, validated, cache)
}

// QueueCommunity resets st and adds a query for the settings of one community.
func QueueCommunity(b *pgx.Batch, st *policy.State, community tenant.ID) {
	*st = newState()
	sqlCommunity(community).QueueEach(b, func(row communityRow) error {
		row.apply(community, st)
		return nil
	})
}

// Plain reports whether storing ve changes nothing but the log, and authorizing it needs nothing but
// its permission and the absence of a duplicate, tombstone or ban for its ID. The exception is an event
// whose previous tags must be checked, which a state without them rejects.
func Plain(ve *policy.ValidatedEvent) bool {
	_, addressed := ve.Addressed()
	return !addressed && ve.Command == nil && ve.Deletion == nil && ve.Vanish == nil && ve.Import == nil &&
		ve.Reaction == nil && ve.Reply == nil && ve.Reference == nil && ve.AgentLink == nil && ve.DueAt == 0 &&
		len(ve.Attachments) == 0 && len(ve.Files) == 0 && len(ve.Subjects) == 0 && !ve.Event.Kind.IsGiftWrap() &&
		ve.Event.Kind != nostr.KindReport && ve.Event.Tags.Count(nostr.RevisionTag) == 0
}

func newState() policy.State {
	return policy.State{
		Communities:     map[tenant.ID]policy.Community{},
		Channels:        map[policy.ChannelKey]policy.Channel{},
		Members:         map[policy.MemberKey]bool{},
		Guests:          map[policy.MemberKey]bool{},
		ChannelRoles:    map[policy.ChannelMemberKey]string{},
		Hosts:           map[string]tenant.ID{},
		DisallowedKinds: map[policy.KindKey]bool{},
		Lapsed:          map[policy.MemberKey]bool{},
		LockedOut:       map[policy.MemberKey]bool{},
		Retired:         map[policy.MemberKey]bool{},
		TimedOut:        map[policy.MemberKey]int64{},
		Owners:          map[policy.MemberKey]nostr.PubKey{},
		Deleted:         map[policy.EventKey]bool{},
		BannedEvents:    map[policy.EventKey]bool{},
		Vanished:        map[policy.EventKey]bool{},
		Stored:          map[policy.EventKey]bool{},
	}
}

// query holds the distinct keys to look up for a batch.
type query struct {
	all            []*policy.ValidatedEvent
	communities    orderedSet[tenant.ID]
	hosts          orderedSet[string]
	hasAttachments bool
}

func newQuery(validated []*policy.ValidatedEvent) *query {
	q := &query{all: validated}
	for _, c := range validated {
		q.communities.add(c.Community)
		if c.Vanish != nil {
			for _, h := range c.Vanish.Hosts {
				for _, name := range tenant.Candidates(h) {
					q.hosts.add(name)
				}
			}
		}
		q.addAttachments(c)
	}
	return q
}

// queueEvents finds the events that are stored, banned or covered by a deletion of their ID.
func (q *query) queueEvents(b *pgx.Batch, st *policy.State) {
	var keys []policy.EventKey
	var communities []tenant.ID
	var ids, deleters [][]byte
	var commands []bool
	for _, c := range q.all {
		for _, key := range c.Deleters() {
			var deleter []byte
			if c.Deletion == nil && c.Vanish == nil {
				deleter = bytesOf(key)
			}
			keys = append(keys, c.Key())
			communities = append(communities, c.Community)
			ids = append(ids, c.Event.ID[:])
			deleters = append(deleters, deleter)
			commands = append(commands, c.Command != nil)
		}
	}
	sqlEvents(eventsArgs{
		Communities: communities, IDs: ids, Deleters: deleters, Commands: commands,
	}).QueueEach(b, func(row eventsRow) error {
		key := keys[row.N-1]
		st.Stored[key] = row.Stored
		st.BannedEvents[key] = row.Banned
		st.Deleted[key] = st.Deleted[key] || row.Deleted
		return nil
	})
}

func (q *query) queueHosts(b *pgx.Batch, st *policy.State) {
	if len(q.hosts.list) == 0 {
		return
	}
	sqlHosts(q.hosts.list).QueueEach(b, func(row hostsRow) error {
		st.Hosts[row.Host] = row.CommunityID
		return nil
	})
}

// queueVanishedRecipients finds the gift wraps that a recipient's vanish request covers. The author's
// request is part of the permission.
func (q *query) queueVanishedRecipients(b *pgx.Batch, st *policy.State) {
	var keys []policy.EventKey
	var communities, created []int64
	var pubkeys [][]byte
	for _, c := range q.all {
		for _, key := range c.VanishKeys() {
			if key != c.Event.PubKey {
				keys = append(keys, c.Key())
				communities = append(communities, int64(c.Community))
				pubkeys = append(pubkeys, bytesOf(key))
				created = append(created, c.Event.CreatedAt)
			}
		}
	}
	if len(keys) > 0 {
		sqlVanished(communities, pubkeys, created).
			QueueEach(b, forEachOrdinal(func(n int) { st.Vanished[keys[n]] = true }))
	}
}

// queueAddresses finds the events that are covered by a deletion of their address, and the
// superseded versions of addressable commands.
func (q *query) queueAddresses(b *pgx.Batch, st *policy.State) {
	var addressed, commands []*policy.ValidatedEvent
	var ids [][]byte
	for _, c := range q.all {
		if _, ok := c.Addressed(); !ok {
			continue
		}
		addressed = append(addressed, c)
		if c.Command != nil {
			commands = append(commands, c)
			ids = append(ids, c.Event.ID[:])
		}
	}
	if len(addressed) > 0 {
		sqlAddressTombstones(versionColumns(addressed)).
			QueueEach(b, forEachOrdinal(func(n int) { st.Deleted[addressed[n].Key()] = true }))
	}
	if len(commands) > 0 {
		st.Superseded = map[policy.EventKey]bool{}
		sqlSuperseded(supersededArgs{versionArgs: versionColumns(commands), IDs: ids}).
			QueueEach(b, forEachOrdinal(func(n int) { st.Superseded[commands[n].Key()] = true }))
	}
}

// versionColumns returns the events' addresses and creation times as array parameters.
func versionColumns(validated []*policy.ValidatedEvent) versionArgs {
	n := len(validated)
	communities := make([]tenant.ID, n)
	kinds := make([]int32, n)
	created := make([]int64, n)
	pubkeys := make([][]byte, n)
	ds := make([][]byte, n)
	for i, c := range validated {
		at, _ := c.Addressed()
		communities[i] = c.Community
		kinds[i] = int32(at.Kind)
		created[i] = c.Event.CreatedAt
		pubkeys[i] = c.Event.PubKey[:]
		ds[i] = postgres.TagKey(at.D)
	}
	return versionArgs{Communities: communities, Kinds: kinds, PubKeys: pubkeys, Ds: ds, Created: created}
}

// forEachOrdinal calls found with the 0-based index of each returned ordinal.
func forEachOrdinal(found func(i int)) func(int) error {
	return func(n int) error {
		found(n - 1)
		return nil
	}
}

// orderedSet is a set that keeps insertion order. The zero value is empty.
type orderedSet[K comparable] struct {
	list []K
	seen map[K]bool
}

func (o *orderedSet[K]) add(k K) {
	if o.seen == nil {
		o.seen = make(map[K]bool)
	}
	if !o.seen[k] {
		o.seen[k] = true
		o.list = append(o.list, k)
	}
}

// bytesOf returns a copy of a key or ID as a slice.
func bytesOf[A ~[32]byte](a A) []byte { return a[:] }
