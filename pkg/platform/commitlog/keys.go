package commitlog

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

const (
	// idBits is the number of bits of an event's ID in its ord.
	idBits = 30
	// MaxCreatedAt is the latest created_at that can be stored, in the year 2242. The earliest is 0.
	MaxCreatedAt = 1<<(63-idBits) - 1
)

// Ord returns the sort key of an event whose createdAt is in [0, MaxCreatedAt]. Sorting by
// (ord DESC, id) gives the order of NIP-01: newest first, and the lowest ID first within a second.
// The ID's bits are inverted so that ascending indexes, which grow at their end, can serve it.
func Ord(createdAt int64, id nostr.ID) int64 {
	return createdAt<<idBits | int64(^binary.BigEndian.Uint32(id[:])>>(32-idBits))
}

// OrdRange returns the inclusive bounds on ord for events created from since to until, in Unix
// seconds. It accepts any values. If no event can match, low is greater than high.
func OrdRange(since, until int64) (low, high int64) {
	if since > MaxCreatedAt || until < 0 {
		return 1, 0
	}
	return max(since, 0) << idBits, min(until, MaxCreatedAt)<<idBits | (1<<idBits - 1)
}

// AuthorKey returns the author_key column for a public key.
func AuthorKey(pubkey nostr.PubKey) int64 { return int64(binary.BigEndian.Uint64(pubkey[:])) }

// Salt is a community's index_salt.
type Salt [16]byte

// IndexKey returns the key of a tag, given the nostr.TagCode of its name: the first eight bytes of
// SHA-256(salt ‖ name ‖ postgres.TagKey(value)).
func IndexKey(salt Salt, name byte, value string) int64 {
	return hashKey(salt, name, postgres.TagKey(value))
}

// EveryoneTag is the name under which a channel's top-level messages that mention everyone in it
// are indexed. The value is the channel's surrogate key, as 8 big-endian bytes. No filter can use
// this name.
const EveryoneTag = '@'

// AttributionTag is the name under which a workflow's message is indexed if it names a user only as
// its owner, in the first p tag. The value is that user's postgres.TagKey. No filter can use this name. It is the
// only key of the tag that nostr.Tags.Attribution finds, so export and erasure search by it too.
const AttributionTag = '~'

// PusherTag is the name under which the relay's notice of a push is indexed. The value is the pusher's
// postgres.TagKey. No filter can use this name.
const PusherTag = '!'

// ChannelMask selects the bits of a mention's key that hold its channel. A message or an edit in a channel
// has such a key for each p and G tag: the tag's own key, with these bits taken from the channel's
// surrogate key. The mentions of one user thus form a range of keys, in which no channel can displace
// another. Unrelated keys can fall in that range, so a reader must also check for the tag's own key.
const ChannelMask = 1<<24 - 1

// mentionKinds are the kinds whose p and G tags are mentions.
var mentionKinds = append(api.MessageKinds(), nostr.KindMessageEdit)

// attribution returns the user whom ev names only as the owner of its workflow, if there is one.
func attribution(ev *nostr.Event) (owner string, ok bool) {
	if ev.Tags.Count("buzz:workflow") == 0 {
		return "", false
	}
	owner, _ = ev.Tags.First("p")
	named := 0
	for tag := range ev.Tags.All("p") {
		if tag.Value() == owner {
			named++
		}
	}
	return owner, named == 1
}

// mentionsEveryone reports whether a tag stands for @channel or @here.
func mentionsEveryone(tag nostr.Tag) bool {
	return tag.Key() == "mention" && (tag.Value() == "channel" || tag.Value() == "here")
}

func hashKey(salt Salt, name byte, value []byte) int64 {
	input := make([]byte, 0, 256)
	input = append(input, salt[:]...)
	input = append(input, name)
	input = append(input, value...)
	sum := sha256.Sum256(input)
	return int64(binary.BigEndian.Uint64(sum[:]))
}

// appendTagKeys appends the distinct keys of ev's tags that filters can match. It omits h
// tags, because queries match the channel_id column. It adds the keys of [EveryoneTag],
// [AttributionTag], [PusherTag] and [ChannelMask].
func appendTagKeys(keys []int64, salt Salt, ev *Event) []int64 {
	start := len(keys)
	canMention := ev.ChannelID != 0 && slices.Contains(mentionKinds, ev.Event.Kind)
	skipped := ev.Event.Tags.Attribution()
	for i, tag := range ev.Event.Tags {
		if code, ok := nostr.TagCode(tag.Key()); ok && len(tag) > 1 && code != 'h' && i != skipped {
			key := IndexKey(salt, code, tag[1])
			keys = append(keys, key)
			if canMention && (tag.Key() == "p" || tag.Key() == api.GroupTag) {
				keys = append(keys, key&^ChannelMask|ev.ChannelID&ChannelMask)
			}
		}
		if mentionsEveryone(tag) && canMention && ev.Event.Kind != nostr.KindMessageEdit && !ev.InThread {
			keys = append(keys, hashKey(salt, EveryoneTag, binary.BigEndian.AppendUint64(nil, uint64(ev.ChannelID))))
		}
	}
	if owner, ok := attribution(ev.Event); ok {
		keys = append(keys, IndexKey(salt, AttributionTag, owner))
	}
	if pusher, ok := ev.Event.Tags.First("pusher"); ok && ev.Event.Tags.Count(kind.NoticeTag) > 0 {
		keys = append(keys, IndexKey(salt, PusherTag, pusher))
	}
	slices.Sort(keys[start:])
	return keys[:start+len(slices.Compact(keys[start:]))]
}
