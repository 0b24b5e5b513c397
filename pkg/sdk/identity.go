package sdk

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// maxReplacements bounds how many successive replacements of one key are followed.
const maxReplacements = 16

// ReplaceKey builds a command that retires a key for good and gives its role, channels and
// conversations to successor. It also assigns an imported author to a member. If successor is zero,
// the relay creates a key that the person receives through company sign-in. The command requires a
// moderator who outranks the old key. Its response has the new key in "replaced_by".
func ReplaceKey(old, successor nostr.PubKey, reason string) *nostr.Event {
	event := newCommand(nostr.KindIdentityArchiveRequest, "p", old.String(), "reason", reason)
	event.Tags = append(event.Tags, nostr.Tag{"-"}, nostr.Tag{"transfer"})
	if !successor.IsZero() {
		event.Tags = append(event.Tags, nostr.Tag{"replaced-by", successor.String()})
	}
	return event
}

// RetiredKey is a key that was replaced, or that stands for an imported author. It has no access.
type RetiredKey struct {
	PubKey   nostr.PubKey `json:"pubkey"`
	Imported bool         `json:"imported"`
	// ReplacedBy is zero for an imported author that nobody has claimed.
	ReplacedBy nostr.PubKey `json:"replaced_by,omitzero"`
}

// retiredKeys accumulates the relay's announcements, in any order.
type retiredKeys map[nostr.PubKey]RetiredKey

func (r retiredKeys) add(e Event) {
	p, _ := e.Tags.First("p")
	key, err := nostr.ParsePubKey(p)
	consent, _ := e.Tags.First("consent")
	reason, _ := e.Tags.First("reason")
	imported := reason == "imported" && consent == "relay" // a user's request can give any reason
	transferred := e.Tags.Count("transfer") > 0
	if err != nil || !imported && !transferred {
		return
	}
	entry := RetiredKey{PubKey: key, Imported: imported || r[key].Imported, ReplacedBy: r[key].ReplacedBy}
	if transferred {
		successor, _ := e.Tags.First("replaced-by")
		entry.ReplacedBy, _ = nostr.ParsePubKey(successor) // the relay has validated it
	}
	r[key] = entry
}

// current returns the last of a key's replacements, or else the key.
func (r retiredKeys) current(key nostr.PubKey) nostr.PubKey {
	for range maxReplacements {
		key = cmp.Or(r[key].ReplacedBy, key)
	}
	return key
}

// resolved returns the entries with ReplacedBy set to the last replacement.
func (r retiredKeys) resolved() map[nostr.PubKey]RetiredKey {
	result := make(map[nostr.PubKey]RetiredKey, len(r))
	for key, entry := range r {
		entry.ReplacedBy = r.current(entry.ReplacedBy)
		result[key] = entry
	}
	return result
}

// AllRetiredKeys returns the community's retired keys, each with the person's current key. A guest
// gets none.
func (c *Client) AllRetiredKeys(ctx context.Context) (map[nostr.PubKey]RetiredKey, error) {
	found := retiredKeys{}
	for event, err := range c.Events(ctx, nostr.Filter{Kinds: []nostr.Kind{nostr.KindIdentityArchived}}) {
		if err != nil {
			return nil, err
		}
		found.add(event)
	}
	return found.resolved(), nil
}

// RetiredKeys is like [Client.AllRetiredKeys] for the given keys and their replacements.
func (c *Client) RetiredKeys(ctx context.Context, keys ...nostr.PubKey) (map[nostr.PubKey]RetiredKey, error) {
	return c.retiredKeys(ctx, keys, nostr.KindIdentityArchived)
}

func (c *Client) retiredKeys(
	ctx context.Context, keys []nostr.PubKey, kinds ...nostr.Kind,
) (map[nostr.PubKey]RetiredKey, error) {
	found := retiredKeys{}
	asked := map[nostr.PubKey]bool{{}: true}
	for range maxReplacements {
		var values []string
		for _, key := range keys {
			if !asked[key] {
				asked[key] = true
				values = append(values, key.String())
			}
		}
		for chunk := range slices.Chunk(values, pageSize) {
			for event, err := range c.Events(ctx, Tagged('p', chunk, kinds...)) {
				if err != nil {
					return nil, err
				}
				found.add(event)
			}
		}
		keys = convert(slices.Collect(maps.Values(found)), func(k RetiredKey) nostr.PubKey { return k.ReplacedBy })
	}
	return found.resolved(), nil
}

// author is the person behind a key.
type author struct {
	key  nostr.PubKey // the current one
	name string
}

// authors returns the person behind each key. A replaced key takes the name of its replacement, if
// that has one.
func (c *Client) authors(ctx context.Context, keys []nostr.PubKey) (map[nostr.PubKey]author, error) {
	profiles, err := c.Profiles(ctx, keys...)
	if err != nil {
		return nil, err
	}
	authors := map[nostr.PubKey]author{}
	kinds := []nostr.Kind{nostr.KindIdentityArchived}
	for _, p := range profiles {
		authors[p.PubKey] = author{p.PubKey, p.Label()}
	}
	// A guest reads neither a replaced key's profile nor kind 8002, only the notices in its channels.
	if slices.ContainsFunc(profiles, func(p Profile) bool { return p.Label() == "" }) {
		kinds = append(kinds, nostr.KindSystemMessage)
	}
	retired, err := c.retiredKeys(ctx, keys, kinds...)
	if err != nil {
		return authors, err
	}
	replaced := slices.DeleteFunc(slices.Collect(maps.Keys(authors)), func(key nostr.PubKey) bool {
		return retired[key].ReplacedBy.IsZero()
	})
	successors, err := c.Profiles(ctx, convert(replaced, func(key nostr.PubKey) nostr.PubKey {
		return retired[key].ReplacedBy
	})...)
	for i, key := range replaced {
		authors[key] = author{successors[i].PubKey, cmp.Or(successors[i].Label(), authors[key].name)}
	}
	return authors, err
}
