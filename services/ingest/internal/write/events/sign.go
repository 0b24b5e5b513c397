package events

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type signedVersionsArgs struct {
	Communities []tenant.ID
	Kinds       []int32
	PubKeys     [][]byte
	Ds          [][]byte
}

type signedVersionRow struct {
	N, CreatedAt, ChannelID int64
	Body                    commitlog.JSON
}

// sqlSignedVersions returns the stored versions of each coordinate under any relay key. body is NULL for
// the signer's own version.
var sqlSignedVersions = stmt.Query[signedVersionsArgs, signedVersionRow](`
SELECT q.n, a.created_at, coalesce(e.channel_id, 0) AS channel_id, CASE WHEN k.pubkey <> q.pubkey
    THEN e.body END AS body
FROM unnest(@communities::bigint[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, n)
CROSS JOIN LATERAL (SELECT q.pubkey UNION SELECT pubkey FROM ingest.relay_keys) AS k
CROSS JOIN ingest.addresses_by_key(q.community_id, q.kind, k.pubkey, q.d) AS a
LEFT JOIN ingest.events_by_id(q.community_id, a.id) AS e ON true`, stmt.Scans("relay_keys"))

// sqlUnusedIDs returns those of IDs $2 that no event has.
var sqlUnusedIDs = stmt.Query2[tenant.ID, []nostr.ID, nostr.ID](`
SELECT q.id FROM unnest($2::bytea[]) AS q (id) WHERE NOT EXISTS (SELECT FROM ingest.events_by_id($1, q.id))`)

// sign signs tx's drafts and appends them as accepted entries. created_at is the transaction time,
// increased if necessary to supersede the previous version or to make the ID unique. sign returns a
// *txn.RejectedError if the events exceed budget bytes.
func (t *transaction) sign(ctx context.Context, tx *txn.Tx, traceparent string, budget int) error {
	if len(tx.Effects.Drafts) == 0 {
		return nil
	}
	previous, err := previousVersions(ctx, tx)
	if err != nil {
		return err
	}
	times, err := t.uniqueTimes(ctx, tx)
	if err != nil {
		return err
	}
	var entries []*entry
	var events []*nostr.Event
	for i, d := range tx.Effects.Drafts {
		e := &entry{ValidatedEvent: &policy.ValidatedEvent{Channel: d.Channel}, readers: d.Readers}
		e.Community = tx.Community
		e.Traceparent = traceparent
		if d.Channel != "" && tx.Origin.Last().Means == origin.Agent { // a card or a record, whose content the turn chose
			e.Origin = tx.Origin
		}
		e.Principal = []nostr.PubKey{tx.Key.PubKey()}
		e.channel = t.state.Channels[e.ChannelKey()]
		if len(previous[i].foreign) > 0 {
			// Clients would see both versions, because the author is part of an address.
			if err := erase(ctx, tx.Conn, previous[i].foreign); err != nil {
				return fmt.Errorf("erase state signed by another relay key: %w", err)
			}
		} else if d.Once && previous[i].createdAt > 0 && previous[i].channel == e.channel.ID {
			continue
		}
		e.mustCommit = true
		e.Event = &nostr.Event{
			Kind: d.Kind, Tags: d.Tags, Content: d.Content, CreatedAt: max(times[i], previous[i].createdAt+1),
		}
		if !d.Thread.IsZero() {
			e.Reply = &policy.Reply{Parent: d.Thread, Root: d.Thread, Depth: 1}
		}
		entries = append(entries, e)
		events = append(events, e.Event)
	}
	if err := nostr.SignEach(tx.Key, events); err != nil {
		return err
	}
	return t.addSigned(tx, entries, budget)
}

// addSigned adds the entries that sign has made, unless they exceed budget, in bytes.
func (t *transaction) addSigned(tx *txn.Tx, entries []*entry, budget int) error {
	size := 0
	for _, e := range entries {
		e.Raw = e.Event.AppendJSON(nil)
		e.ExpiresAt, _ = e.Event.Expiration()
		if v := policy.AuthorizeEmitted(tx.CommunityState(), tx.Origin, len(e.Raw)); !v.Accepted() {
			return &txn.RejectedError{Verdict: v}
		}
		size += len(e.Raw) + policy.EnvelopeOverhead
		if e.Reply != nil {
			size += policy.SummaryBytes + policy.EnvelopeOverhead
		}
		if size > budget {
			return &txn.RejectedError{Verdict: policy.EmitTooLarge}
		}
		t.billEmitted(e, tx)
		t.entries = append(t.entries, e)
	}
	return nil
}

// signedVersion is the stored version of a relay-signed event, or zero if there is none.
type signedVersion struct {
	createdAt, channel int64
	foreign            []storedEvent // versions signed by other relay keys
}

// previousVersions returns the stored version that each draft would replace.
func previousVersions(ctx context.Context, tx *txn.Tx) ([]signedVersion, error) {
	list := make([]signedVersion, len(tx.Effects.Drafts))
	a := newAddressColumns(len(tx.Effects.Drafts))
	for _, d := range tx.Effects.Drafts {
		at, _ := d.Coordinate()
		at.Kind = d.Kind // a regular kind matches no row
		a.add(addressAt(tx.Community, tx.Key.PubKey(), at))
	}
	collect := func(row signedVersionRow) error {
		v := &list[row.N-1]
		v.createdAt = max(v.createdAt, row.CreatedAt)
		v.channel = row.ChannelID
		if row.Body == nil {
			return nil
		}
		ev, err := wire.DecodeEvent(row.Body, wire.Limits{})
		if err != nil {
			return err
		}
		v.foreign = append(v.foreign, newStoredEvent(tx.Community, ev))
		return nil
	}
	args := signedVersionsArgs{
		Communities: a.communities, Kinds: a.kinds, PubKeys: a.pubkeys, Ds: a.ds,
	}
	if err := sqlSignedVersions(args).Each(ctx, tx.Conn, collect); err != nil {
		return nil, fmt.Errorf("read versions of relay-signed events: %w", err)
	}
	return list, nil
}

// uniqueTimes returns the earliest created_at, from the transaction time on, at which each draft has an unused ID.
// The same change can happen twice within a second. Unless it has, one statement checks all drafts.
func (t *transaction) uniqueTimes(ctx context.Context, tx *txn.Tx) ([]int64, error) {
	taken := map[nostr.ID]bool{}
	for _, e := range t.entries {
		if e.Community == tx.Community {
			taken[e.Event.ID] = true
		}
	}
	times := make([]int64, len(tx.Effects.Drafts))
	var pending []int
	for i, d := range tx.Effects.Drafts {
		times[i] = tx.Now
		if d.Kind.IsRegular() {
			pending = append(pending, i)
		}
	}
	for len(pending) > 0 {
		ids := make([]nostr.ID, len(pending))
		for n, i := range pending {
			d := tx.Effects.Drafts[i]
			ev := nostr.Event{PubKey: tx.Key.PubKey(), Kind: d.Kind, Tags: d.Tags, Content: d.Content, CreatedAt: times[i]}
			ids[n] = ev.ComputeID()
		}
		unused, err := sqlUnusedIDs(tx.Community, ids).All(ctx, tx.Conn)
		if err != nil {
			return nil, fmt.Errorf("check IDs of relay-signed events: %w", err)
		}
		var colliding []int
		for n, i := range pending {
			if taken[ids[n]] || !slices.Contains(unused, ids[n]) {
				times[i]++
				colliding = append(colliding, i)
			}
			taken[ids[n]] = true
		}
		pending = colliding
	}
	return times, nil
}
