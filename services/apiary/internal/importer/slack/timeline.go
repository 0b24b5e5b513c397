package slack

import (
	"context"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
	"github.com/apiary-relay/apiary/pkg/text/mrkdwn"
)

const (
	// maxTextBytes holds Slack's 40,000 characters, and is below the relay's default limit.
	maxTextBytes = 200_000
	// maxReferences limits the tags for a message's mentions and channel links.
	maxReferences = 100
	// maxEmojiBytes is the relay's limit for a reaction.
	maxEmojiBytes = 64

	// missingSuffix ends the source of the stand-in for a missing message.
	missingSuffix = "missing"

	missingText = "_This message was deleted, or is not in the export._"
)

// timeline converts one conversation.
type timeline struct {
	*output
	*conversation

	h string
	// ids holds the event IDs of the messages that start a thread or are pinned.
	ids map[timestamp]nostr.ID
}

func (t *timeline) write(ctx context.Context) error {
	for _, day := range t.days {
		if err := t.writeDay(ctx, day); err != nil {
			return err
		}
	}
	return t.writeState()
}

// writeDay reads the file again for replies that precede their first message, because a decoded
// message can take a hundred megabytes.
func (t *timeline) writeDay(ctx context.Context, day *entry) error {
	early := map[timestamp]bool{}
	seen := map[timestamp]uint32{} // checksums of the author and the text
	if err := t.Export.eachMessage(ctx, day, func(m *message) error {
		t.progress()
		if m.skipped != "" {
			t.Skip("messages", m.id(t.conversation), m.skipped)
			return nil
		}
		sum := crc32.ChecksumIEEE([]byte(m.author.ID + m.Text("text")))
		if first, ok := seen[m.ts]; ok { // a reply that was also sent to the channel can be listed twice
			if sum != first {
				t.Skip("messages", m.position(), reasonSameTimestamp)
			}
			return nil
		}
		seen[m.ts] = sum
		if _, ok := t.ids[m.thread]; m.isReply() && !ok {
			early[m.ts] = true
			return nil
		}
		return t.writeMessage(day, m)
	}); err != nil || len(early) == 0 {
		return err
	}
	return t.Export.eachMessage(ctx, day, func(m *message) error {
		if m.skipped != "" || !early[m.ts] {
			return nil
		}
		delete(early, m.ts)
		return t.writeMessage(day, m)
	})
}

// writeMessage writes a message, unless an earlier run did, and then its edit and reactions.
func (t *timeline) writeMessage(day *entry, m *message) error {
	days := t.outcomes[t.h].days
	key := dayKey(t.conversation, day)
	days[key] = max(days[key], m.ts)
	known, err := t.ledger.find(t.conversation, m.ts)
	if err != nil {
		return err
	}
	if known.ID.IsZero() {
		if removed, err := t.wasRemoved(t.conversation, day, m.ts); removed || err != nil {
			t.Skip("messages", m.id(t.conversation), reasonRemoved)
			return err
		}
	}
	ev, err := t.compose(m)
	if err != nil {
		return err
	}
	edit := *ev
	id := known.ID
	switch {
	case !id.IsZero():
		t.counts.Known++
		t.outcomes[t.h].known++
	case ev.Content == "" && m.thread != m.ts:
		t.Skip("messages", m.id(t.conversation), reasonEmpty)
		return nil
	default:
		if err := t.writeNew(m, ev); err != nil {
			return err
		}
		id = ev.ID
		known.Files = uint8(ev.Tags.Count("imeta"))
	}
	if m.thread == m.ts || slices.Contains(t.pins, m.ts) {
		t.ids[m.ts] = id
	}
	// The export has only the latest text. An edit also adds the files that an earlier run lacked.
	editedAt, edited := parseTimestamp(m.Text("edited.ts"))
	added := edit.Tags.Count("imeta") - int(known.Files)
	if added > 0 || edited && added == 0 {
		edit.Kind = nostr.KindMessageEdit
		edit.CreatedAt = max(editedAt, m.ts).unix() + int64(added)
		edit.Tags = append(slices.Clip(edit.Tags), nostr.Tag{"e", id.String()})
		if err := t.emit(t.signer(m.author.ID), &edit); err != nil {
			return err
		}
	}
	return t.writeReactions(m, id)
}

// compose returns a message without its place in a thread.
func (t *timeline) compose(m *message) (*nostr.Event, error) {
	ev := &nostr.Event{
		Kind: nostr.KindChat, CreatedAt: m.ts.unix(), Tags: nostr.Tags{{"h", t.h}, t.origin(t.id, m.ts.String())},
	}
	refer := func(tag ...string) {
		isSame := func(other nostr.Tag) bool { return slices.Equal(other, tag) }
		if len(ev.Tags) < maxReferences && !slices.ContainsFunc(ev.Tags, isSame) {
			ev.Tags = append(ev.Tags, tag)
		}
	}
	// A name can be eighty times as long as its mention. Those past the end of the text are not looked up.
	expanded := 0
	bounded := func(resolve func(id, label string) string) func(id, label string) string {
		return func(id, label string) string {
			if expanded > maxTextBytes {
				return ""
			}
			name := resolve(id, label)
			expanded += len(name)
			return name
		}
	}
	convert := mrkdwn.Converter{
		User: bounded(func(id, label string) string {
			name := t.Export.userName(id, label)
			if name != "" {
				refer("p", t.Key(id).String())
			}
			return name
		}),
		Channel: bounded(func(id, label string) string {
			if c := t.Export.byID[id]; c != nil && c.visibility == public {
				refer("channel", t.channelID(c), c.name)
			}
			return t.Export.channelName(id, label)
		}),
	}
	text := convert.Message(m.Value)
	var lines []string
	for _, f := range m.files() {
		line, tag, err := t.attach(f)
		if err != nil {
			return nil, err
		}
		lines = append(lines, line)
		if tag != nil {
			ev.Tags = append(ev.Tags, tag)
		}
	}
	text = markdown.Truncate(sanitize(text), maxTextBytes)
	ev.Content = markdown.Join("\n\n", text, strings.Join(lines, "\n"))
	return ev, nil
}

func (t *timeline) writeNew(m *message, ev *nostr.Event) error {
	if m.isReply() {
		root, err := t.rootOf(m)
		if err != nil {
			return err
		}
		ev.Tags = append(ev.Tags, nostr.ReplyTag(root.String()))
		if m.Text("subtype") == "thread_broadcast" {
			ev.Tags = append(ev.Tags, nostr.Tag{"broadcast", "1"})
		}
	}
	t.counts.New++
	return t.emit(t.signer(m.author.ID), ev)
}

// rootOf returns the ID of the first message of a reply's thread. If that is missing, it writes a
// stand-in, without which the replies could not be reached from the channel.
func (t *timeline) rootOf(m *message) (nostr.ID, error) {
	if id, ok := t.ids[m.thread]; ok {
		return id, nil
	}
	known, err := t.ledger.find(t.conversation, m.thread)
	if err != nil {
		return nostr.ID{}, err
	}
	if !known.ID.IsZero() {
		t.ids[m.thread] = known.ID
		return known.ID, nil
	}
	// The suffix lets a later export add the real message.
	ev := &nostr.Event{Kind: nostr.KindChat, CreatedAt: m.thread.unix(), Content: missingText, Tags: nostr.Tags{
		{"h", t.h}, t.origin(t.id, m.thread.String(), missingSuffix),
	}}
	err = t.emit(t.signer(slackbot), ev)
	t.ids[m.thread] = ev.ID
	return ev.ID, err
}

// writeReactions dates reactions like their message, because the export has no time for them.
func (t *timeline) writeReactions(m *message, target nostr.ID) error {
	for _, r := range m.List("reactions") {
		emoji := markdown.Truncate(sanitize(mrkdwn.Emoji(r.Text("name"))), maxEmojiBytes)
		for _, user := range jsonvalue.Each(r.List("users"), jsonvalue.Value.Scalar) {
			if t.Export.authors[user] == nil {
				continue
			}
			ev := &nostr.Event{Kind: nostr.KindReaction, CreatedAt: m.ts.unix(), Content: emoji, Tags: nostr.Tags{
				{"h", t.h}, {"e", target.String()}, t.origin(t.id, m.ts.String()),
			}}
			if err := t.emit(t.signer(user), ev); err != nil {
				return err
			}
		}
	}
	return nil
}
