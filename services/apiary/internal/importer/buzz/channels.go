package buzz

import (
	"context"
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

// channelRow is a row of Buzz's channels.
type channelRow struct {
	id, name, channelType, about, topic, purpose, deadline string
	private, archived, deleted                             bool
	ttl                                                    int
	// unlisted is true for an open channel that only those who know its ID can find.
	unlisted bool
	// readOnly is true if whoever joins it, or one of its members, may read but not write.
	readOnly bool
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
    channel_type::text = 'system' OR `+im.schema.or("channels.unlisted", "false")+`,
    `+im.schema.or("channels.join_role", "'member'")+` <> 'member'
FROM channels WHERE community_id = $1 ORDER BY id`, []any{
		&ch.id, &ch.name, &ch.channelType, &ch.about, &ch.topic, &ch.purpose, &ch.deadline,
		&ch.private, &ch.archived, &ch.deleted, &ch.ttl, &ch.unlisted, &ch.readOnly,
	}, func() error {
		im.addChannel(ch, members[ch.id])
		return nil
	})
}

func (im *copier) addChannel(ch channelRow, all []membership) {
	s := &im.state
	if ch.deleted {
		s.channels[ch.id] = "the channel was deleted"
		s.skip("channels", ch.id, s.channels[ch.id])
		return
	}
	direct := ch.channelType == "dm"
	if !direct {
		im.narrow(&ch)
	}
	list := &nostr.Event{Kind: nostr.KindChannelMembers}
	for _, m := range all {
		id := ch.id + "/" + m.key.String()
		switch {
		case direct, s.admits(m.key, im.Buzz.Open): // a DM is identified by all of its participants
			list.Tags = append(list.Tags, nostr.Tag{"p", m.key.String()})
			s.addMembership(ch, m)
		case s.isBanned(m.key):
			s.skip("channel members", id, bannedReason)
		default:
			s.skip("channel members", id, "the user is not a member of the community")
		}
	}
	if len(list.Tags) == 0 && (ch.private || direct) {
		s.channels[ch.id] = "the channel is private and has no member with access"
		s.skip("channels", ch.id, s.channels[ch.id])
		return
	}
	s.channels[ch.id] = ""
	metadata := &nostr.Event{Kind: nostr.KindChannelMetadata, PubKey: im.keys[0], Tags: ch.tags()}
	r := &record{Type: channelRecord, Channel: ch.id, Events: [][]byte{metadata.AppendJSON(nil)}}
	if direct {
		r.Events = append(r.Events, list.AppendJSON(nil))
	}
	s.add(r)
}

// narrow replaces the restrictions that this relay lacks with the nearest stricter ones.
func (im *copier) narrow(ch *channelRow) {
	if ch.unlisted && !ch.private {
		const note = "Unlisted and system channels are private here"
		ch.private = true
		im.state.narrowed[note] = append(im.state.narrowed[note], strconv.Quote(ch.name))
	}
}

func (s *state) addMembership(ch channelRow, m membership) {
	if owner, ok := s.agentOwners[m.addedBy]; ok {
		m.addedBy = owner
	}
	r := seal(&record{Type: channelMemberRecord, Channel: ch.id, Id: m.key.String(), Role: m.role})
	// These matter only for a new member, so they are not part of the digest.
	r.User = m.addedBy[:]
	r.OpenChannel = !ch.private
	s.records = append(s.records, r)
	if m.hidden {
		s.add(&record{Type: hiddenRecord, Channel: ch.id, Id: m.key.String()})
	}
}

// tags returns the tags of kind 39000. Buzz's own say that every channel is closed, although anyone can join an
// open one.
func (ch channelRow) tags() nostr.Tags {
	tags := nostr.Tags{
		{"d", ch.id},
		{"t", ch.channelType},
		{"name", charset.Cut(strings.TrimSpace(strings.TrimLeft(ch.name, "#")), maxNameBytes)},
		{"about", charset.Cut(ch.about, maxTextBytes)},
		{"topic", charset.Cut(ch.topic, maxTextBytes)},
		{"purpose", charset.Cut(ch.purpose, maxTextBytes)},
		{"archived", strconv.FormatBool(ch.archived)},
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
