package slack

import (
	"maps"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// ID ties one of Slack's IDs to an author's key or to a channel's ID in the community.
type ID struct {
	Slack   string
	Author  nostr.PubKey
	Channel string
}

// Scan passes the JSON of the community's events to visit, oldest first.
type Scan func(visit func(raw []byte) error) error

// IDs returns the IDs of the export's users and channels.
func (im *Import) IDs() (ids []ID) {
	for _, a := range im.Export.Authors() {
		if im.Export.isUser(a.ID) {
			ids = append(ids, ID{Slack: a.ID, Author: im.Key(a.ID)})
		}
	}
	for _, c := range im.Export.conversations {
		if c.visibility != direct {
			ids = append(ids, ID{Slack: c.id, Channel: im.channelID(c)})
		}
	}
	return ids
}

// isUser is false for a bot that has no user, which no message can mention.
func (x *Export) isUser(id string) bool { return x.authors[id] != nil && validID.MatchString(id) }

// eachImported calls visit for the events of one kind that claim to come from the workspace, with the first ID in their
// source. Anyone can make that claim.
func (x *Export) eachImported(scan Scan, k nostr.Kind, visit func(ev *nostr.Event, id string)) error {
	return scan(func(raw []byte) error {
		ev, err := wire.DecodeEvent(raw, wire.Limits{})
		if err != nil || ev.Kind != k {
			return err
		}
		if source, ok := strings.CutPrefix(sourceOf(ev), x.Team+"/"); ok {
			id, _, _ := strings.Cut(source, "/")
			visit(ev, strings.Clone(id))
		}
		return nil
	})
}

// FindUserIDs returns the IDs in the profiles of an import whose seed is gone. The relay must check that each key is an
// imported author's.
func (x *Export) FindUserIDs(scan Scan) (ids []ID, err error) {
	err = x.eachImported(scan, nostr.KindMetadata, func(ev *nostr.Event, id string) {
		if x.isUser(id) {
			ids = append(ids, ID{Slack: id, Author: ev.PubKey})
		}
	})
	return ids, err
}

// FindChannelIDs returns the IDs of the channels that have a message by one of the imported authors.
func (x *Export) FindChannelIDs(scan Scan, authors []ID) ([]ID, error) {
	trusted := map[nostr.PubKey]bool{}
	for _, a := range authors {
		trusted[a.Author] = true
	}
	found := map[string]ID{}
	err := x.eachImported(scan, nostr.KindChat, func(ev *nostr.Event, id string) {
		if c := x.byID[id]; c != nil && c.visibility != direct && trusted[ev.PubKey] {
			h, _ := ev.Channel()
			found[id] = ID{Slack: id, Channel: strings.Clone(h)}
		}
	})
	return slices.Collect(maps.Values(found)), err
}
