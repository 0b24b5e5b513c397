package nostr

import "crypto/rand"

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

// IsAttribution reports whether t, one of tags, is the p tag of [AttributionTags]. It is no mention, so a filter's
// #p does not match it, which is an exception to NIP-01.
func (tags Tags) IsAttribution(t Tag) bool {
	return len(t) > 3 && t[3] == "owner" && t[0] == "p" && tags.Count("buzz:workflow") > 0
}
