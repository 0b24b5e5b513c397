package sdk

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// maxReplacements bounds how many successive replacements of one key are followed.
const maxReplacements = 16

// Transfer describes a command that gives a key's access to another. It requires a moderator who
// outranks the key. With a Successor, it usually needs the same command from a second moderator.
type Transfer struct {
	// PubKey is a lost or stolen key, an imported author, or the key to take over.
	PubKey nostr.PubKey
	// Successor is zero for a new key that the person reaches through company sign-in.
	Successor nostr.PubKey
	Mode      api.TransferMode
	// RecoveryCode is the consent of a Successor that replaces a key. See package recovery.
	RecoveryCode string
	// Reason can be read by all members.
	Reason string
}

// Event builds the command. Its response is a [TransferResult].
func (t Transfer) Event() *nostr.Event {
	event := newCommand(nostr.KindIdentityArchiveRequest,
		"p", t.PubKey.String(), "reason", t.Reason, "recovery-code", t.RecoveryCode)
	event.Tags = append(event.Tags, nostr.Tag{"-"}, nostr.Tag{"transfer", string(t.Mode)})
	if !t.Successor.IsZero() {
		event.Tags = append(event.Tags, nostr.Tag{"replaced-by", t.Successor.String()})
	}
	return event
}

// TransferResult is the response to a [Transfer].
type TransferResult struct {
	// Pending is true if the transfer waits for another moderator.
	Pending bool `json:"pending"`
	// ReplacedBy is zero while the transfer is pending, and after a takeover.
	ReplacedBy nostr.PubKey `json:"replaced_by,omitzero"`
}

// RetiredKey is a key that was replaced, or that stands for an imported author. It has no access.
type RetiredKey struct {
	PubKey   nostr.PubKey `json:"pubkey"`
	Imported bool         `json:"imported"`
	// ReplacedBy is zero for an unclaimed imported author.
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
	labels, err := c.labels(ctx, keys)
	if err != nil {
		return nil, err
	}
	authors := map[nostr.PubKey]author{}
	kinds := []nostr.Kind{nostr.KindIdentityArchived}
	for _, key := range keys {
		authors[key] = author{key, labels[key]}
	}
	// A guest reads neither a replaced key's profile nor kind 8002, only the notices in its channels.
	if slices.ContainsFunc(keys, func(key nostr.PubKey) bool { return labels[key] == "" }) {
		kinds = append(kinds, nostr.KindSystemMessage)
	}
	retired, err := c.retiredKeys(ctx, keys, kinds...)
	if err != nil {
		return authors, err
	}
	replaced := slices.DeleteFunc(slices.Collect(maps.Keys(authors)), func(key nostr.PubKey) bool {
		return retired[key].ReplacedBy.IsZero()
	})
	labels, err = c.labels(ctx, convert(replaced, func(key nostr.PubKey) nostr.PubKey { return retired[key].ReplacedBy }))
	for _, key := range replaced {
		successor := retired[key].ReplacedBy
		authors[key] = author{successor, cmp.Or(labels[successor], authors[key].name)}
	}
	return authors, err
}

// labels returns the name that the relay gives each key, which marks a borrowed name. It falls back
// to the profiles for an anonymous client, and while ingest is down.
func (c *Client) labels(ctx context.Context, keys []nostr.PubKey) (map[nostr.PubKey]string, error) {
	profiles, err := c.Profiles(ctx, keys...)
	if err != nil {
		return nil, err
	}
	labels := map[nostr.PubKey]string{}
	for _, p := range profiles {
		labels[p.PubKey] = p.Label()
	}
	for chunk := range slices.Chunk(slices.Collect(maps.Keys(labels)), api.MaxNameLookup) {
		var list api.NameList
		_ = c.Retry(ctx, isRateLimited, func() (err error) {
			list, err = api.LookUpNames.Call(ctx, c.http, api.NameLookup{PubKeys: chunk})
			return err
		})
		for _, name := range list.Names {
			labels[name.PubKey] = cmp.Or(name.Label(), labels[name.PubKey])
		}
	}
	return labels, nil
}
