package commit

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Limits caps the size of a batch. The first event always fits.
type Limits struct {
	// Events is the maximum number of events.
	Events int
	// Bytes limits the total envelope size, so that the batch fits in one NATS message.
	Bytes int
	// Erasures limits the stored events that the batch may have to read in order to replace or delete
	// them. 0 means no limit.
	Erasures int
}

// address identifies a replaceable or addressable event.
type address struct {
	policy.Client // the author
	policy.Coordinate
}

// picker forms one batch.
type picker struct {
	limits              Limits
	bytes               int
	erasures            int
	ids                 map[policy.EventKey]bool
	addresses           map[address]bool
	reservedScopes      map[policy.ChannelKey]bool // scopes reserved for a command
	authors             map[policy.Client]bool     // authors with an event in the batch
	deleters            map[policy.Client]bool     // authors whose deletion is in the batch
	deletions           map[tenant.ID]bool         // communities with a deletion in the batch
	dependents          map[tenant.ID]bool         // communities with an event that dependsOnDeletions
	topics              map[policy.ChannelKey]bool
	inheritors          map[tenant.ID]bool     // communities with an event that inherits its channel
	channelCommands     map[tenant.ID]bool     // communities with a channel command
	reservedCommunities map[tenant.ID]bool     // communities reserved for a single event
	blocked             map[policy.Client]bool // clients whose later events must wait
}

// pick splits waiting into the next batch and the remainder, preserving order in both.
//
// All events in a batch are authorized against the same state, so they must be independent. These
// pairs never share a batch:
//
//   - two events with the same ID or address
//   - an event and an earlier event that it targets
//   - a deletion and another event by its author, or one in its community that dependsOnDeletions
//   - an event that changes a scope or a whole community, and another event there
//   - an event that inherits its target's channel, and a channel command in its community
//
// Each client's events take effect in the order sent. Once a client's event is deferred, or its
// deletion or command is picked, its later events wait. Other clients are unaffected.
//
// An event that exceeds the limits is skipped so that smaller ones can fill the batch, but it still
// reserves the scope or community that it would change. No event starves, because the oldest is
// always picked.
func pick(waiting []Item, limits Limits) (batch, rest []Item) {
	p := &picker{
		limits: limits, ids: map[policy.EventKey]bool{}, addresses: map[address]bool{},
		reservedScopes: map[policy.ChannelKey]bool{}, authors: map[policy.Client]bool{}, deleters: map[policy.Client]bool{},
		deletions: map[tenant.ID]bool{}, dependents: map[tenant.ID]bool{},
		topics: map[policy.ChannelKey]bool{}, inheritors: map[tenant.ID]bool{},
		channelCommands: map[tenant.ID]bool{}, reservedCommunities: map[tenant.ID]bool{}, blocked: map[policy.Client]bool{},
	}
	for i, it := range waiting {
		c := it.Candidate()
		if len(batch) >= limits.Events || p.full(len(batch)) {
			return batch, append(rest, waiting[i:]...)
		}
		from := c.Client()
		if p.blocked[from] || p.conflicts(c) {
			p.blocked[from] = true
			rest = append(rest, it)
			continue
		}
		if !p.fits(c, len(batch)) {
			p.blocked[from] = true
			p.reserve(c)
			rest = append(rest, it)
			continue
		}
		p.add(c)
		batch = append(batch, it)
		if c.Deletion != nil || c.Command != nil {
			p.blocked[from] = true
		}
	}
	return batch, rest
}

// full reports whether even the smallest event would exceed the byte limit.
func (p *picker) full(n int) bool { return n > 0 && p.bytes+policy.EnvelopeOverhead > p.limits.Bytes }

// fits reports whether c fits in a batch that has n events.
func (p *picker) fits(c *policy.Candidate, n int) bool {
	if n == 0 {
		return true
	}
	return p.bytes+c.Size() <= p.limits.Bytes &&
		(p.limits.Erasures == 0 || p.erasures+erasures(c) <= p.limits.Erasures)
}

// erasures is how many stored events the candidate may replace or delete.
func erasures(c *policy.Candidate) int {
	if c.Deletion != nil {
		return len(c.Deletion.IDs) + len(c.Deletion.Addresses)
	}
	if _, ok := c.Addressed(); ok {
		return 1
	}
	return 0
}

// topics returns the community and the scopes that the candidate reads or changes.
func topics(c *policy.Candidate) []policy.ChannelKey {
	list := make([]policy.ChannelKey, 1, 4)
	list[0].Community = c.Community
	if c.Channel != "" {
		list = append(list, c.ChannelKey())
	}
	if key, ok := c.Scope(); ok && !slices.Contains(list, key) {
		list = append(list, key)
	}
	return list
}

// targets returns the events that must be stored before the candidate can be authorized.
func targets(c *policy.Candidate) []policy.EventKey {
	ids := c.Targets()
	keys := make([]policy.EventKey, len(ids))
	for i, id := range ids {
		keys[i] = policy.EventKey{Community: c.Community, ID: id}
	}
	return keys
}

func addressOf(c *policy.Candidate) (address, bool) {
	at, ok := c.Addressed()
	return address{author(c), at}, ok
}

func author(c *policy.Candidate) policy.Client {
	return policy.Client{Community: c.Community, Key: c.Event.PubKey}
}

func (p *picker) conflicts(c *policy.Candidate) bool {
	if slices.ContainsFunc(targets(c), func(k policy.EventKey) bool { return p.ids[k] }) {
		return true
	}
	if p.ids[c.Key()] || p.deleters[author(c)] || (c.Deletion != nil && p.authors[author(c)]) {
		return true
	}
	if p.reservedCommunities[c.Community] ||
		(c.AffectsCommunity() && p.topics[policy.ChannelKey{Community: c.Community}]) {
		return true
	}
	if (c.InheritsChannel() && p.channelCommands[c.Community]) || (changesChannel(c) && p.inheritors[c.Community]) {
		return true
	}
	if c.Channel != "" && p.reservedScopes[c.ChannelKey()] {
		return true
	}
	if key, ok := c.Scope(); ok && (p.reservedScopes[key] || p.topics[key]) {
		return true
	}
	if (c.Deletion != nil && p.dependents[c.Community]) || (p.deletions[c.Community] && dependsOnDeletions(c)) {
		return true
	}
	at, ok := addressOf(c)
	return ok && p.addresses[at]
}

// dependsOnDeletions reports whether another user's deletion can affect c. A recipient can delete a
// gift wrap, an owner can delete an agent's address, and an edit or pin goes with its target.
func dependsOnDeletions(c *policy.Candidate) bool {
	_, addressed := c.Addressed()
	return addressed || c.Event.Kind == nostr.KindGiftWrap || slices.Contains(policy.DependentKinds, c.Event.Kind)
}

// changesChannel reports whether the candidate is a command in a channel.
func changesChannel(c *policy.Candidate) bool { return c.Command != nil && c.Channel != "" }

func (p *picker) add(c *policy.Candidate) {
	p.bytes += c.Size()
	p.erasures += erasures(c)
	p.dependents[c.Community] = p.dependents[c.Community] || dependsOnDeletions(c)
	p.ids[c.Key()] = true
	p.authors[author(c)] = true
	for _, t := range topics(c) {
		p.topics[t] = true
	}
	if at, ok := addressOf(c); ok {
		p.addresses[at] = true
	}
	if c.Deletion != nil {
		p.deleters[author(c)] = true
		p.deletions[c.Community] = true
	}
	if c.InheritsChannel() {
		p.inheritors[c.Community] = true
	}
	p.reserve(c)
	if changesChannel(c) {
		p.channelCommands[c.Community] = true
	}
}

// reserve keeps later events out of the community or scope that c changes.
func (p *picker) reserve(c *policy.Candidate) {
	if c.AffectsCommunity() {
		p.reservedCommunities[c.Community] = true
	}
	if key, ok := c.Scope(); ok {
		p.reservedScopes[key] = true
	}
}
