// Package authstate loads the policy.State needed to authorize a batch of events. It only queues
// queries, so callers can send them in the same round trip as BEGIN and their locks. The state is
// complete once the results have been read.
package authstate

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/genericplan"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// Queue adds the queries that fill st for candidates that will be committed.
func Queue(b *pgx.Batch, st *policy.State, candidates []*policy.Candidate) {
	newQuery(candidates).queue(b, st, true)
}

// QueueEphemeral is like Queue but skips everything that concerns stored events.
func QueueEphemeral(b *pgx.Batch, st *policy.State, candidates []*policy.Candidate) {
	newQuery(candidates).queue(b, st, false)
}

// QueueCommunity resets st and adds a query for the settings of one community.
func QueueCommunity(b *pgx.Batch, st *policy.State, community int64) {
	*st = policy.State{Communities: map[int64]policy.Community{}, Channels: map[policy.ChannelKey]policy.Channel{}}
	queueCommunities(b, st, []int64{community})
}

// query holds the distinct keys to look up for a batch.
type query struct {
	communities    orderedSet[int64]
	channels       orderedSet[policy.ChannelKey]
	members        orderedSet[policy.MemberKey]
	channelMembers orderedSet[policy.ChannelMemberKey]
	kinds          orderedSet[policy.KindKey]
	parties        orderedSet[policy.MemberKey]
	agents         orderedSet[policy.MemberKey]
	hosts          orderedSet[string]
	hasAttachments bool
	all            []*policy.Candidate
	deletable      []*policy.Candidate // all except deletions and vanish requests
	addressed      []*policy.Candidate
	retriable      []*policy.Candidate // commands and stale events
}

func newQuery(candidates []*policy.Candidate) *query {
	q := &query{all: candidates}
	for _, c := range candidates {
		q.communities.add(c.Community)
		q.kinds.add(policy.KindKey{Community: c.Community, Kind: c.Event.Kind})
		for _, p := range c.Parties() {
			q.parties.add(policy.MemberKey{Community: c.Community, PubKey: p})
		}
		if c.Vanish != nil {
			for _, h := range c.Vanish.Hosts {
				for _, name := range tenant.Candidates(h) {
					q.hosts.add(name)
				}
			}
		}
		if c.Channel != "" {
			q.channels.add(c.ChannelKey())
		}
		for _, w := range c.Writers() {
			if c.Import != nil {
				break // membership does not matter
			}
			q.members.add(policy.MemberKey{Community: c.Community, PubKey: w})
			if c.Channel != "" {
				q.channelMembers.add(policy.ChannelMemberKey{ChannelKey: c.ChannelKey(), PubKey: w})
			}
		}
		q.addAttachments(c)
		if c.AgentLink != nil {
			q.agents.add(policy.MemberKey{Community: c.Community, PubKey: c.AgentLink.Agent})
		}
		if c.Deletion == nil && c.Vanish == nil {
			q.deletable = append(q.deletable, c)
		}
		if _, ok := c.Addressed(); ok {
			q.addressed = append(q.addressed, c)
		}
		if c.Command != nil || c.Stale {
			q.retriable = append(q.retriable, c)
		}
	}
	return q
}

func (q *query) queue(b *pgx.Batch, st *policy.State, withStored bool) {
	*st = policy.State{
		Communities:     make(map[int64]policy.Community, len(q.communities.list)),
		Channels:        make(map[policy.ChannelKey]policy.Channel, len(q.channels.list)),
		Members:         map[policy.MemberKey]bool{},
		Guests:          map[policy.MemberKey]bool{},
		ChannelMembers:  map[policy.ChannelMemberKey]bool{},
		Hosts:           map[string]int64{},
		DisallowedKinds: map[policy.KindKey]bool{},
		Banned:          map[policy.MemberKey]bool{},
		TimedOut:        map[policy.MemberKey]int64{},
		Owners:          map[policy.MemberKey]nostr.PubKey{},
		Deleted:         map[policy.EventKey]bool{},
		BannedEvents:    map[policy.EventKey]bool{},
		Vanished:        map[policy.EventKey]bool{},
		Stored:          map[policy.EventKey]bool{},
	}
	b.Queue(genericplan.Enable)
	q.queueDirectory(b, st)
	q.queueModeration(b, st)
	if withStored {
		q.queueBlocked(b, st)
		q.queueTombstones(b, st)
		q.queueCommands(b, st)
	}
	b.Queue(genericplan.Reset)
	q.queueChannels(b, st)
	if withStored {
		q.queueAttachments(b, st)
		q.queueReferences(b, st)
		q.queueTargets(b, st)
	}
}

func queueCommunities(b *pgx.Batch, st *policy.State, ids []int64) {
	b.Queue(`SELECT ` + postgres.HistoryID).QueryRow(func(row pgx.Row) error { return row.Scan(&st.History) })
	b.Queue(sqlCommunities, ids).Query(func(rows pgx.Rows) error {
		var id, acl int64
		var c policy.Community
		_, err := pgx.ForEachRow(rows, []any{
			&id, &c.Closed, &c.MinPow, &c.RegistryOnly, &acl, &c.Archived, &c.Deleting, &c.Public,
		}, func() error {
			c.ACLVersion = uint64(acl)
			st.Communities[id] = c
			return nil
		})
		return err
	})
}

func (q *query) queueDirectory(b *pgx.Batch, st *policy.State) {
	queueCommunities(b, st, q.communities.list)
	communities, pubkeys := memberColumns(q.members.list)
	b.Queue(sqlMembers, communities, pubkeys).Query(func(rows pgx.Rows) error {
		var n int64
		var guest, member bool
		_, err := pgx.ForEachRow(rows, []any{&n, &guest, &member}, func() error {
			st.Guests[q.members.list[n-1]] = guest
			st.Members[q.members.list[n-1]] = member
			return nil
		})
		return err
	})
	if len(q.agents.list) > 0 {
		communities, pubkeys := memberColumns(q.agents.list)
		b.Queue(sqlOwners, communities, pubkeys).Query(func(rows pgx.Rows) error {
			var n int64
			var owner []byte
			_, err := pgx.ForEachRow(rows, []any{&n, &owner}, func() error {
				st.Owners[q.agents.list[n-1]] = nostr.PubKey(owner)
				return nil
			})
			return err
		})
	}
}

func (q *query) queueChannels(b *pgx.Batch, st *policy.State) {
	if len(q.channels.list) == 0 {
		return
	}
	communities := make([]int64, len(q.channels.list))
	hs := make([]string, len(q.channels.list))
	for i, c := range q.channels.list {
		communities[i] = c.Community
		hs[i] = c.H
	}
	b.Queue(sqlChannels, communities, hs).Query(func(rows pgx.Rows) error {
		var n int64
		var c policy.Channel
		columns := []any{&n, &c.ID, &c.Private, &c.Restricted, &c.Archived, &c.PreviousRequired, &c.ACLVersion}
		_, err := pgx.ForEachRow(rows, columns, func() error {
			st.Channels[q.channels.list[n-1]] = c
			return nil
		})
		return err
	})
	n := len(q.channelMembers.list)
	communities = make([]int64, n)
	hs = make([]string, n)
	pubkeys := make([][]byte, n)
	for i, m := range q.channelMembers.list {
		communities[i] = m.Community
		hs[i] = m.H
		pubkeys[i] = bytesOf(m.PubKey)
	}
	b.Queue(sqlChannelMembers, communities, hs, pubkeys).
		Query(forEachOrdinal(func(n int) { st.ChannelMembers[q.channelMembers.list[n]] = true }))
}

// queueModeration looks up disallowed kinds, bans, timeouts, and hosts.
func (q *query) queueModeration(b *pgx.Batch, st *policy.State) {
	communities := make([]int64, len(q.kinds.list))
	kinds := make([]int32, len(q.kinds.list))
	for i, k := range q.kinds.list {
		communities[i] = k.Community
		kinds[i] = int32(k.Kind)
	}
	b.Queue(sqlDisallowedKinds, communities, kinds).Query(forEachOrdinal(func(n int) {
		st.DisallowedKinds[q.kinds.list[n]] = true
	}))
	communities, pubkeys := memberColumns(q.parties.list)
	b.Queue(sqlBannedPubKeys, communities, pubkeys).Query(forEachOrdinal(func(n int) {
		st.Banned[q.parties.list[n]] = true
	}))
	b.Queue(sqlTimedOut, communities, pubkeys).Query(func(rows pgx.Rows) error {
		var n, until int64
		_, err := pgx.ForEachRow(rows, []any{&n, &until}, func() error {
			st.TimedOut[q.parties.list[n-1]] = until
			return nil
		})
		return err
	})
	if len(q.hosts.list) == 0 {
		return
	}
	b.Queue(sqlHosts, q.hosts.list).Query(func(rows pgx.Rows) error {
		var host string
		var community int64
		_, err := pgx.ForEachRow(rows, []any{&host, &community}, func() error {
			st.Hosts[host] = community
			return nil
		})
		return err
	})
}

// queueBlocked finds candidates that are covered by an event ban or a vanish request.
func (q *query) queueBlocked(b *pgx.Batch, st *policy.State) {
	communities := make([]int64, len(q.all))
	ids := make([][]byte, len(q.all))
	var owned []*policy.Candidate
	var owners []policy.MemberKey
	var created []int64
	for i, c := range q.all {
		communities[i] = c.Community
		ids[i] = c.Event.ID[:]
		for _, o := range c.VanishKeys() {
			owned = append(owned, c)
			owners = append(owners, policy.MemberKey{Community: c.Community, PubKey: o})
			created = append(created, c.Event.CreatedAt)
		}
	}
	b.Queue(sqlBannedEvents, communities, ids).Query(forEachOrdinal(func(n int) {
		st.BannedEvents[q.all[n].Key()] = true
	}))
	communities, pubkeys := memberColumns(owners)
	b.Queue(sqlVanished, communities, pubkeys, created).Query(forEachOrdinal(func(n int) {
		st.Vanished[owned[n].Key()] = true
	}))
}

func memberColumns(members []policy.MemberKey) (communities []int64, pubkeys [][]byte) {
	communities = make([]int64, len(members))
	pubkeys = make([][]byte, len(members))
	for i, m := range members {
		communities[i] = m.Community
		pubkeys[i] = bytesOf(m.PubKey)
	}
	return communities, pubkeys
}

// queueTombstones finds candidates that are covered by a deletion request.
func (q *query) queueTombstones(b *pgx.Batch, st *policy.State) {
	if len(q.deletable) > 0 {
		var keys []policy.EventKey
		var communities []int64
		var ids, pubkeys [][]byte
		for _, c := range q.deletable {
			for _, deleter := range c.Deleters() {
				keys = append(keys, c.Key())
				communities = append(communities, c.Community)
				ids = append(ids, c.Event.ID[:])
				pubkeys = append(pubkeys, bytesOf(deleter))
			}
		}
		b.Queue(sqlTombstones, communities, ids, pubkeys).Query(forEachOrdinal(func(n int) { st.Deleted[keys[n]] = true }))
	}
	if len(q.addressed) > 0 {
		b.Queue(sqlAddressTombstones, versionColumns(q.addressed)...).
			Query(forEachOrdinal(func(n int) { st.Deleted[q.addressed[n].Key()] = true }))
	}
}

// queueCommands finds retries of commands and stale events, and superseded versions of addressable
// commands.
func (q *query) queueCommands(b *pgx.Batch, st *policy.State) {
	if n := len(q.retriable); n > 0 {
		communities := make([]int64, n)
		ids := make([][]byte, n)
		for i, c := range q.retriable {
			communities[i] = c.Community
			ids[i] = c.Event.ID[:]
		}
		b.Queue(sqlProcessed, communities, ids).
			Query(forEachOrdinal(func(n int) { st.Stored[q.retriable[n].Key()] = true }))
	}
	var addressed []*policy.Candidate
	var ids [][]byte
	for _, c := range q.addressed {
		if c.Command != nil {
			addressed = append(addressed, c)
			ids = append(ids, c.Event.ID[:])
		}
	}
	if len(addressed) > 0 {
		st.Superseded = map[policy.EventKey]bool{}
		b.Queue(sqlSuperseded, append(versionColumns(addressed), ids)...).
			Query(forEachOrdinal(func(n int) { st.Superseded[addressed[n].Key()] = true }))
	}
}

// versionColumns returns the candidates' addresses and creation times as array parameters.
func versionColumns(candidates []*policy.Candidate) []any {
	n := len(candidates)
	communities := make([]int64, n)
	kinds := make([]int32, n)
	created := make([]int64, n)
	pubkeys := make([][]byte, n)
	ds := make([][]byte, n)
	for i, c := range candidates {
		at, _ := c.Addressed()
		communities[i] = c.Community
		kinds[i] = int32(at.Kind)
		created[i] = c.Event.CreatedAt
		pubkeys[i] = c.Event.PubKey[:]
		ds[i] = postgres.TagKey(at.D)
	}
	return []any{communities, kinds, pubkeys, ds, created}
}

// forEachOrdinal calls found with the 0-based index of each returned ordinal.
func forEachOrdinal(found func(i int)) func(pgx.Rows) error {
	return func(rows pgx.Rows) error {
		var n int64
		_, err := pgx.ForEachRow(rows, []any{&n}, func() error {
			found(int(n - 1))
			return nil
		})
		return err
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
