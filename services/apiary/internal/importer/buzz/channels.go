package buzz

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/charset"
)

// Limits of a channel's settings here, in bytes. Buzz allows more.
const (
	maxNameBytes = 256
	maxTextBytes = 4096
)

// membership is a row of Buzz's channel_members.
type membership struct {
	key, addedBy nostr.PubKey
	role         string
	hidden       bool
}

// seat identifies a membership.
type seat struct {
	channel string
	key     nostr.PubKey
}

// channelRow is a row of Buzz's channels.
type channelRow struct {
	id, name, channelType, about, topic, purpose, deadline string
	private, archived, deleted                             bool
	ttl                                                    int
	// unlisted is true for an open channel that only those who know its ID can find.
	unlisted bool
	// readOnly is true if whoever joins it, or one of its members, may read but not write.
	readOnly bool
	// adminAdds is true if nobody can join it, and only its owners and admins can add people.
	adminAdds bool
	autoJoin  bool
	labels    []string
	creator   string
	createdAt int64
}

func (im *copier) readChannels(ctx context.Context) error {
	members := map[string][]membership{}
	var ch channelRow
	var m membership
	if err := im.each(ctx, "channel members", `
SELECT channel_id::text, encode(pubkey, 'hex'), encode(coalesce(invited_by, pubkey), 'hex'), role::text,
    hidden_at IS NOT NULL
FROM channel_members WHERE community_id = $1 AND removed_at IS NULL ORDER BY joined_at, pubkey`,
		[]any{&ch.id, hexKey{&m.key}, hexKey{&m.addedBy}, &m.role, &m.hidden}, func() error {
			if m.role == "guest" && !im.schema.has("channels.join_role") { // guests posted until Buzz added that
				m.role = "member"
			}
			members[ch.id] = append(members[ch.id], m)
			return nil
		}); err != nil {
		return err
	}
	return im.each(ctx, "channels", `
SELECT id::text, name, channel_type::text, coalesce(description, ''), coalesce(topic, ''), coalesce(purpose, ''),
    coalesce(extract(epoch FROM ttl_deadline)::text, ''), visibility::text <> 'open', archived_at IS NOT NULL,
    deleted_at IS NOT NULL, coalesce(ttl_seconds, 0),
    encode(created_by, 'hex'), floor(extract(epoch FROM created_at))::bigint,
    `+im.schema.or("channels.unlisted", "false")+`, `+im.schema.or("channels.join_role", "'member'")+` <> 'member',
    `+im.schema.or("channels.admin_adds", "false")+`, `+im.schema.or("channels.auto_join", "false")+`,
    `+im.schema.or("channels.labels", "'{}'::text[]")+`
FROM channels WHERE community_id = $1 ORDER BY id`, []any{
		&ch.id, &ch.name, &ch.channelType, &ch.about, &ch.topic, &ch.purpose, &ch.deadline,
		&ch.private, &ch.archived, &ch.deleted, &ch.ttl, &ch.creator, &ch.createdAt, &ch.unlisted, &ch.readOnly,
		&ch.adminAdds, &ch.autoJoin, &ch.labels,
	}, func() error {
		im.addChannel(ch, members[ch.id])
		return nil
	})
}

func (im *copier) addChannel(ch channelRow, all []membership) {
	s := &im.state
	switch {
	case ch.deleted:
		s.skipChannel(ch.id, "the channel was deleted")
		return
	case ch.channelType == "group":
		s.skipChannel(ch.id, `it is one of Buzz's groups; create it again with "apiary group"`)
		return
	}
	isDefault := ch.autoJoin && !ch.private && !ch.archived && !ch.adminAdds
	direct := ch.channelType == "dm"
	if !direct {
		s.narrowChannel(&ch)
	}
	list := &nostr.Event{Kind: nostr.KindChannelMembers}
	for _, m := range all {
		id := ch.id + "/" + m.key.String()
		switch {
		case m.role == "writer" && !direct:
			s.skip("channel members", id, "the user is a writer, and every role here can read")
		case direct, s.admits(m.key, im.open): // a DM is identified by all of its participants
			list.Tags = append(list.Tags, nostr.Tag{"p", m.key.String()})
			s.addMembership(ch, m)
		case s.isBanned(m.key):
			s.skip("channel members", id, bannedReason)
		default:
			s.skip("channel members", id, "the user is not a member of the community")
		}
	}
	if len(list.Tags) == 0 && (ch.private || direct) {
		s.skipChannel(ch.id, "the channel is private and has no member with access")
		return
	}
	s.channels[ch.id] = ""
	s.private[ch.id] = ch.private || direct
	metadata := &nostr.Event{Kind: nostr.KindChannelMetadata, PubKey: im.keys[0], Tags: ch.tags()}
	r := &record{Type: channelRecord, Channel: ch.id, Events: [][]byte{metadata.AppendJSON(nil)}}
	if direct {
		r.Events = append(r.Events, list.AppendJSON(nil))
	}
	s.add(r)
	if ch.adminAdds {
		s.adminAdds[ch.id] = strconv.Quote(ch.name)
	}
	if ch.adminAdds && ch.private {
		s.cannotEnforce(adminAdds, s.adminAdds[ch.id])
	}
	switch {
	case isDefault && ch.private:
		s.skip(typeNames[defaultRecord], ch.id, "the channel is private here")
	case isDefault:
		s.add(&record{Type: defaultRecord, Channel: ch.id})
	}
}

func (s *state) skipChannel(id, reason string) {
	s.channels[id] = reason
	s.skip("channels", id, reason)
}

// narrowChannel replaces the restrictions that this relay lacks with the nearest stricter ones.
func (s *state) narrowChannel(ch *channelRow) {
	name := strconv.Quote(ch.name)
	if ch.unlisted && !ch.private {
		ch.private = true
		s.narrow("Unlisted channels are private here", name)
	}
	if ch.adminAdds && !ch.private { // a member can then add only guests, who read what everybody reads
		ch.readOnly = true
		s.narrow("Open channels with admin_adds are closed announcement channels here, whose members still post", name)
	}
	// A channel can have had such a label before Buzz added the type. Here it would make the metadata invalid.
	ch.labels = slices.DeleteFunc(slices.Clone(ch.labels), func(label string) bool {
		isType := slices.Contains(strings.Fields(knownValues["channels.channel_type"]), label)
		if isType {
			s.skip("labels", ch.id+"/"+label, "it is the name of a channel type")
		}
		return isType
	})
}

func (s *state) addMembership(ch channelRow, m membership) {
	if owner, ok := s.agentOwners[m.addedBy]; ok {
		m.addedBy = owner
	}
	s.seats[seat{ch.id, m.key}] = m.role
	r := seal(&record{Type: channelMemberRecord, Channel: ch.id, Id: m.key.String(), Role: m.role})
	// These matter only for a new member, so they are not part of the digest.
	r.User = m.addedBy[:]
	r.OpenChannel = !ch.private
	s.records = append(s.records, r)
	if m.hidden {
		s.add(&record{Type: hiddenRecord, Channel: ch.id, Id: m.key.String()})
	}
}

// tags returns the tags of kind 39000. Those that earlier versions of Buzz signed say that every channel is closed,
// although anyone can join an open one.
func (ch channelRow) tags() nostr.Tags {
	tags := nostr.Tags{
		{"d", ch.id},
		{"name", charset.Cut(strings.TrimSpace(strings.TrimLeft(ch.name, "#")), maxNameBytes)},
		{"about", charset.Cut(ch.about, maxTextBytes)},
		{"topic", charset.Cut(ch.topic, maxTextBytes)},
		{"purpose", charset.Cut(ch.purpose, maxTextBytes)},
		{"archived", strconv.FormatBool(ch.archived)},
	}
	for _, t := range slices.Concat([]string{ch.channelType}, ch.labels) {
		tags = append(tags, nostr.Tag{"t", t})
	}
	tags = append(tags, nostr.Tag{"P", ch.creator}, nostr.Tag{"created_at", strconv.FormatInt(ch.createdAt, 10)})
	if ch.adminAdds {
		tags = append(tags, nostr.Tag{"closed"}, nostr.Tag{"restricted"})
	}
	if ch.private {
		tags = append(tags, nostr.Tag{"private"})
	}
	if ch.readOnly {
		tags = append(tags, nostr.Tag{"join_role", "guest"})
	}
	if ch.ttl > 0 {
		// Activity in Buzz changes the deadline, and thereby restarts the timer here.
		tags = append(tags, nostr.Tag{"ttl", strconv.Itoa(ch.ttl)}, nostr.Tag{"ttl_deadline", ch.deadline})
	}
	return tags
}

// readPins adds each channel's pins from the oldest to the newest. Buzz keeps them only in the list that it signs.
func (im *copier) readPins(ctx context.Context) error {
	s := &im.state
	seen := map[string]bool{}
	newestFirst := fmt.Sprintf("kind = %d ORDER BY created_at DESC, id", nostr.KindPinnedMessages)
	return im.eachEvent(ctx, newestFirst, func(ev *nostr.Event, _ string) error {
		h := ev.DTag()
		if seen[h] || !s.imports(h) || !slices.Contains(im.keys, ev.PubKey) {
			return nil
		}
		seen[h] = true
		for _, tag := range slices.Backward(slices.Collect(ev.Tags.All("e"))) {
			s.add(&record{Type: pinRecord, Channel: h, Id: tag.Value()})
		}
		return nil
	})
}
