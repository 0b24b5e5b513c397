package nostr

import (
	"crypto/rand"
	"slices"
)

// MaxMessageLead is how far ahead of the clock a writer dates a message, in seconds. Other clients sort by
// created_at, so the messages of a short burst need distinct seconds to appear in order.
const MaxMessageLead = 3

// NextMessageTime returns the created_at of a sender's next message. last is that of the previous one.
func NextMessageTime(last, now int64) int64 { return min(max(last+1, now), now+MaxMessageLead) }

// NonceTag returns a random tag, which keeps equal events of one second from having the same ID.
func NonceTag() Tag { return Tag{"nonce", rand.Text()} }

// ReplyTag returns the only e tag of a reply in a channel. root is the ID of the thread's first message, in hex.
// Answering a later message instead would deepen the thread, and the relay limits the depth.
func ReplyTag(root string) Tag { return Tag{"e", root, "", "reply"} }

// AttributionTags returns the tags that start a message which the relay signs for a workflow or an API token.
// Buzz's clients show owner as its sender.
func AttributionTags(owner PubKey) Tags {
	return Tags{{"p", owner.String(), "", "owner"}, {"buzz:workflow", "true"}}
}

// Attribution returns the index of the p tag of [AttributionTags], or -1 if there is none. That tag is no mention,
// so a filter's #p does not match it, which is an exception to NIP-01.
func (ts Tags) Attribution() int {
	i := slices.IndexFunc(ts, func(t Tag) bool { return t.Key() == "p" })
	if i < 0 || len(ts[i]) < 4 || ts[i][3] != "owner" || ts.Count("buzz:workflow") == 0 {
		return -1
	}
	return i
}
