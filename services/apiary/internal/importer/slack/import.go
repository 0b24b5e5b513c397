package slack

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
	"github.com/apiary-relay/apiary/pkg/text/mrkdwn"
)

const (
	// Imported events have the tag [originTag, sourceName, "TEAM/CONVERSATION/TS"].
	originTag  = "imported_from"
	sourceName = "slack"
	// maxPins is the relay's limit for a channel.
	maxPins = 100
)

// ErrOtherSeed means that the community has messages of the workspace under other keys.
var ErrOtherSeed = errors.New("the workspace was already imported with another seed")

// Import is one run of an import. All exported fields but Covered are required. It is not safe for concurrent use.
type Import struct {
	Export *Export
	Seed   Seed
	// Dir is an existing directory that records the files that CopyFiles has stored.
	Dir string
	// Skip reports something that is not imported: its type in the plural, its ID and a constant reason.
	Skip func(what, id, reason string)
	// Covered selects the missing messages that are skipped.
	Covered Coverage

	signers  map[string]signer
	ledger   ledger
	outcomes map[string]*outcome // by channel ID
}

// Counts describes the converted messages.
type Counts struct {
	// New messages were written, and Known ones were imported by an earlier run.
	New, Known int64
}

// Key returns the archive key of the author with the given ID.
func (im *Import) Key(author string) nostr.PubKey { return im.signer(author).pubkey }

// SourceKey returns the key that signs the state of the channels.
func (im *Import) SourceKey() nostr.PubKey { return im.Seed.signer("source", "").pubkey }

func (im *Import) signer(author string) signer {
	if im.signers == nil {
		im.signers = map[string]signer{}
	}
	s, ok := im.signers[author]
	if !ok {
		s = im.Seed.signer("author", author)
		im.signers[author] = s
	}
	return s
}

// channelID merges direct conversations that have the same participants, as the relay requires.
func (im *Import) channelID(c *conversation) string {
	if c.visibility == direct {
		return im.Seed.channelID("," + strings.Join(c.members, ","))
	}
	return im.Seed.channelID(c.id)
}

// output writes signed events as JSON Lines.
type output struct {
	*Import

	w        *bufio.Writer
	line     []byte
	counts   Counts
	progress func()
}

// Write writes the events as JSON Lines. It leaves out the messages that Recall has found, and
// attaches the files that CopyFiles has stored. It calls progress after each message.
func (im *Import) Write(ctx context.Context, w io.Writer, progress func()) (Counts, error) {
	out := &output{Import: im, w: bufio.NewWriterSize(w, 256<<10), progress: progress}
	for _, a := range im.Export.Authors() {
		if err := out.writeProfile(a); err != nil {
			return out.counts, err
		}
	}
	im.outcomes = map[string]*outcome{}
	for _, c := range im.Export.conversations {
		t := &timeline{output: out, conversation: c, h: im.channelID(c), ids: map[timestamp]nostr.ID{}}
		im.outcomes[t.h] = cmp.Or(im.outcomes[t.h], &outcome{name: c.name, days: map[string]timestamp{}})
		if err := t.write(ctx); err != nil {
			return out.counts, err
		}
	}
	return out.counts, out.w.Flush()
}

func (o *output) emit(by signer, ev *nostr.Event) error {
	if err := by.sign(ev); err != nil {
		return err
	}
	if ev.Kind == nostr.KindChat {
		h, _ := ev.Tags.First("h")
		o.outcomes[h].written++
	}
	o.line = append(ev.AppendJSON(o.line[:0]), '\n')
	_, err := o.w.Write(o.line)
	return err
}

// origin returns the tag that marks an event as imported.
func (im *Import) origin(path ...string) nostr.Tag {
	return nostr.Tag{originTag, sourceName, im.Export.Team + "/" + strings.Join(path, "/")}
}

// writeProfile omits the email address, which only the relay may know.
func (o *output) writeProfile(a *Author) error {
	content, err := json.Marshal(struct {
		Name        string `json:"name"`
		DisplayName string `json:"display_name"`
		About       string `json:"about,omitempty"`
		Bot         bool   `json:"bot,omitempty"` // NIP-24
	}{cmp.Or(a.handle, a.displayName()), a.displayName(), a.title, a.bot})
	if err != nil {
		return err
	}
	return o.emit(o.signer(a.ID), &nostr.Event{
		Kind: nostr.KindMetadata, CreatedAt: max(a.updated, 1), Content: string(content), Tags: nostr.Tags{o.origin(a.ID)},
	})
}

// writeState writes the channel's metadata, members and pins (NIP-29).
func (t *timeline) writeState() error {
	state := map[nostr.Kind]nostr.Tags{nostr.KindChannelMetadata: append(t.metadata(), t.origin(t.id))}
	owner := t.owner()
	for _, id := range t.members {
		role := "member"
		if id == owner {
			role = "owner"
		}
		state[nostr.KindChannelMembers] = append(state[nostr.KindChannelMembers],
			nostr.Tag{"p", t.Key(id).String(), "", role})
	}
	for _, ts := range t.pins {
		if id, ok := t.ids[ts]; ok {
			state[nostr.KindChannelPins] = append(state[nostr.KindChannelPins], nostr.Tag{"e", id.String()})
		}
	}
	source := t.Seed.signer("source", "")
	for _, kind := range slices.Sorted(maps.Keys(state)) {
		ev := &nostr.Event{Kind: kind, CreatedAt: t.created, Tags: append(nostr.Tags{{"d", t.h}}, state[kind]...)}
		if err := t.emit(source, ev); err != nil {
			return err
		}
	}
	return nil
}

func (t *timeline) metadata() nostr.Tags {
	if t.visibility == direct {
		return nostr.Tags{{"t", "dm"}, {"private"}}
	}
	convert := mrkdwn.Converter{User: t.Export.userName, Channel: t.Export.channelName}
	text := func(markup string) string {
		return markdown.Truncate(sanitize(convert.PlainText(markup)), maxTopicBytes)
	}
	tags := nostr.Tags{
		{"name", t.name}, {"about", text(t.purpose)}, {"topic", text(t.topic)}, {"archived", strconv.FormatBool(t.archived)},
	}
	if t.visibility == private {
		return append(tags, nostr.Tag{"private"})
	}
	return append(tags, nostr.Tag{"public"})
}

// owner returns the channel's creator, or else another full member, or "".
func (t *timeline) owner() string {
	for _, id := range append([]string{t.creator}, t.members...) {
		_, isMember := slices.BinarySearch(t.members, id)
		a := t.Export.authors[id]
		if isMember && t.visibility != direct && a.updated > 0 && !a.bot && !a.deleted && !a.Guest {
			return id
		}
	}
	return ""
}

// userName implements mrkdwn.Converter.User.
func (x *Export) userName(id, _ string) string {
	if a := x.authors[id]; a != nil {
		return a.name
	}
	return ""
}

// channelName implements mrkdwn.Converter.Channel. It never reveals more about a private channel than
// the message did.
func (x *Export) channelName(id, label string) string {
	if c := x.byID[id]; c != nil && c.visibility == public {
		return c.name
	}
	return cmp.Or(label, "private-channel")
}
