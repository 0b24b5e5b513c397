package access

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// A system channel (NIP-CL) holds data for programs, and is not a chat. Its readers are those of any other channel,
// but a read leaves it out unless it names the channel or asks for system channels. So this file only narrows
// results. Export, erasure and offboarding must not use it.

// SystemType is the type of a system channel, in ingest.channels and in t tags.
const SystemType = "system"

// chatTypes are the types of channel that every client knows.
var chatTypes = []string{"stream", "forum", "dm", "workflow"}

// Reach is a set of the things that a filter matches only if it asks for them.
type Reach uint8

const (
	// SystemEvents are the events in system channels, including their state.
	SystemEvents Reach = 1 << iota
	// SystemNotices tell users that they were added to a system channel or removed from one.
	SystemNotices
	// Mentions are the live events of channels, for a filter without #h. See [nostr.Filter.Mentions].
	Mentions
	// HistoryNotices are the events of kind 20080, which a filter must name.
	HistoryNotices
)

// Has reports whether r includes all of other.
func (r Reach) Has(other Reach) bool { return r&other == other }

// ReachOf returns what f names or asks for. A filter names channels with #h. If it has only the kinds of channel
// state, it also names them with #d, and asks for system channels with #P or with their type in #t.
func ReachOf(f *nostr.Filter) (r Reach) {
	has := func(name byte) bool {
		_, ok := f.Tag(name)
		return ok
	}
	types, _ := f.Tag('t')
	asksForType := slices.Contains(types, SystemType)
	if slices.Contains(f.Kinds, nostr.KindHistoryChanged) {
		r |= HistoryNotices
	}
	if f.Mentions {
		r |= Mentions
	}
	if asksForType {
		r |= SystemNotices
	}
	if has('h') || hasOnly(f, isChannelState) && (has('d') || has('P') || asksForType) {
		r |= SystemEvents
	}
	return r
}

// ReachFor returns what a filter without #h needs in order to match ev.
func ReachFor(ev *nostr.Event, inSystemChannel bool) Reach {
	if inSystemChannel {
		return SystemEvents
	}
	if t, _ := ev.Tags.First("t"); isMemberNotice(ev.Kind) && t == SystemType {
		return SystemNotices
	}
	return 0
}

// OmittedNotices returns the types of channel whose membership notices f does not match. If replacesTag is true,
// they take the place of f's #t. A stored notice without a type is about a chat, and must match any type of chat.
func OmittedNotices(f *nostr.Filter) (types []string, replacesTag bool) {
	wanted, _ := f.Tag('t')
	isWanted := func(t string) bool { return slices.Contains(wanted, t) }
	replacesTag = hasOnly(f, isMemberNotice) && slices.ContainsFunc(chatTypes, isWanted)
	types = []string{SystemType}
	if replacesTag {
		types = append(types, chatTypes...)
	}
	return slices.DeleteFunc(types, isWanted), replacesTag
}

func hasOnly(f *nostr.Filter, is func(nostr.Kind) bool) bool {
	return len(f.Kinds) > 0 && !slices.ContainsFunc(f.Kinds, func(k nostr.Kind) bool { return !is(k) })
}

func isChannelState(k nostr.Kind) bool {
	return k >= nostr.KindChannelMetadata && k <= nostr.KindChannelRoles
}

func isMemberNotice(k nostr.Kind) bool {
	return k == nostr.KindMemberAdded || k == nostr.KindMemberRemoved
}

// ReachedChannel is true if a read includes ch, the alias of a row of ingest.channels. asked is true if the read
// has [SystemEvents].
func ReachedChannel(ch, asked string) string {
	return `(` + asked + ` OR ` + ch + `.type IS DISTINCT FROM '` + SystemType + `')`
}

// ReachedEvent is [ReadableEvent] for a read that includes only each [ReachedChannel].
func ReachedEvent(asked string) string {
	return `(e.channel_id IS NULL OR EXISTS (
        SELECT FROM ingest.channels_by_id(@community, e.channel_id) AS ch
        WHERE ` + ReachedChannel("ch", asked) + ` AND ` + ReadableChannel + `))`
}

// ReachedNotice is false if event e is a membership notice of one of the types, an array from [OmittedNotices].
func ReachedNotice(types string) string {
	return `(e.kind <> ALL (` + kindArray([]nostr.Kind{nostr.KindMemberAdded, nostr.KindMemberRemoved}) + `)
        OR NOT e.tag_keys && ARRAY(SELECT ingest.index_key(@community, 't', convert_to(omitted.type, 'UTF8'))
            FROM unnest(` + types + `) AS omitted (type)))`
}
