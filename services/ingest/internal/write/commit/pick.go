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
		ve := it.ValidatedEvent()
		if len(batch) >= limits.Events || p.full(len(batch)) {
			return batch, append(rest, waiting[i:]...)
		}
		from := ve.Client()
		if p.blocked[from] || p.conflicts(ve) {
			p.blocked[from] = true
			rest = append(rest, it)
			continue
		}
		if !p.fits(ve, len(batch)) {
			p.blocked[from] = true
			p.reserve(ve)
			rest = append(rest, it)
			continue
		}
		p.add(ve)
		batch = append(batch, it)
		if ve.Deletion != nil || ve.Command != nil {
			p.blocked[from] = true
		}
	}
	return batch, rest
}

// full reports whether even the smallest event would exceed the byte limit.
func (p *picker) full(n int) bool { return n > 0 && p.bytes+policy.EnvelopeOverhead > p.limits.Bytes }

// fits reports whether ve fits in a batch that has n events.
func (p *picker) fits(ve *policy.ValidatedEvent, n int) bool {
	if n == 0 {
		return true
	}
	return p.bytes+ve.Size() <= p.limits.Bytes &&
		(p.limits.Erasures == 0 || p.erasures+erasures(ve) <= p.limits.Erasures)
}

// erasures is how many stored events the event may replace or delete.
func erasures(ve *policy.ValidatedEvent) int {
	if ve.Deletion != nil {
		return len(ve.Deletion.IDs) + len(ve.Deletion.Addresses)
	}
	if _, ok := ve.Addressed(); ok {
		return 1
	}
	return 0
}

// topics returns the community and the scopes that the event reads or changes.
func topics(ve *policy.ValidatedEvent) []policy.ChannelKey {
	list := make([]policy.ChannelKey, 1, 4)
	list[0].Community = ve.Community
	if ve.Channel != "" {
		list = append(list, ve.ChannelKey())
	}
	if key, ok := ve.Scope(); ok && !slices.Contains(list, key) {
		list = append(list, key)
	}
	return list
}

// targets returns the events that must be stored before the event can be authorized.
func targets(ve *policy.ValidatedEvent) []policy.EventKey {
	ids := ve.Prerequisites()
	keys := make([]policy.EventKey, len(ids))
	for i, id := range ids {
		keys[i] = policy.EventKey{Community: ve.Community, ID: id}
	}
	return keys
}

func addressOf(ve *policy.ValidatedEvent) (address, bool) {
	at, ok := ve.Addressed()
	return address{author(ve), at}, ok
}

func author(ve *policy.ValidatedEvent) policy.Client {
	return policy.Client{Community: ve.Community, Key: ve.Event.PubKey}
}

func (p *picker) conflicts(ve *policy.ValidatedEvent) bool {
	if slices.ContainsFunc(targets(ve), func(k policy.EventKey) bool { return p.ids[k] }) {
		return true
	}
	for _, s := range ve.Subjects {
		if p.addresses[address{policy.Client{Community: ve.Community, Key: s.Address.Author}, s.Address.Coordinate}] {
			return true
		}
	}
	if p.ids[ve.Key()] || p.deleters[author(ve)] || (ve.Deletion != nil && p.authors[author(ve)]) {
		return true
	}
	if p.reservedCommunities[ve.Community] ||
		(ve.AffectsCommunity() && p.topics[policy.ChannelKey{Community: ve.Community}]) {
		return true
	}
	if (ve.InheritsChannel() && p.channelCommands[ve.Community]) || (changesChannel(ve) && p.inheritors[ve.Community]) {
		return true
	}
	if ve.Channel != "" && p.reservedScopes[ve.ChannelKey()] {
		return true
	}
	if key, ok := ve.Scope(); ok && (p.reservedScopes[key] || p.topics[key]) {
		return true
	}
	if (ve.Deletion != nil && p.dependents[ve.Community]) || (p.deletions[ve.Community] && dependsOnDeletions(ve)) {
		return true
	}
	at, ok := addressOf(ve)
	return ok && p.addresses[at]
}

// dependsOnDeletions reports whether another user's deletion can affect ve. A recipient can delete a
// gift wrap, an owner can delete an agent's address, and an edit or pin goes with its target.
func dependsOnDeletions(ve *policy.ValidatedEvent) bool {
	_, addressed := ve.Addressed()
	return addressed || ve.Event.Kind == nostr.KindGiftWrap || slices.Contains(policy.DependentKinds, ve.Event.Kind)
}

// changesChannel reports whether the event is a command in a channel.
func changesChannel(ve *policy.ValidatedEvent) bool { return ve.Command != nil && ve.Channel != "" }

func (p *picker) add(ve *policy.ValidatedEvent) {
	p.bytes += ve.Size()
	p.erasures += erasures(ve)
	p.dependents[ve.Community] = p.dependents[ve.Community] || dependsOnDeletions(ve)
	p.ids[ve.Key()] = true
	p.authors[author(ve)] = true
	for _, t := range topics(ve) {
		p.topics[t] = true
	}
	if at, ok := addressOf(ve); ok {
		p.addresses[at] = true
	}
	if ve.Deletion != nil {
		p.deleters[author(ve)] = true
		p.deletions[ve.Community] = true
	}
	if ve.InheritsChannel() {
		p.inheritors[ve.Community] = true
	}
	p.reserve(ve)
	if changesChannel(ve) {
		p.channelCommands[ve.Community] = true
	}
}

// reserve keeps later events out of the community or scope that ve changes.
func (p *picker) reserve(ve *policy.ValidatedEvent) {
	if ve.AffectsCommunity() {
		p.reservedCommunities[ve.Community] = true
	}
	if key, ok := ve.Scope(); ok {
		p.reservedScopes[key] = true
	}
}
