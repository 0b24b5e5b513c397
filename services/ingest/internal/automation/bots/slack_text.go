package bots

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/emoji"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/markdown"
	"github.com/apiary-relay/apiary/pkg/text/mrkdwn"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// maxLinks is the number of channels and files in one message that are looked up.
	maxLinks = 20
	// attachmentsTag holds the offset of the attachments in a message's content, in bytes.
	attachmentsTag = "slack:attachments"
	// maxEmojiBytes limits the emoji sets that one request reads.
	maxEmojiBytes = 2 << 20
)

var errNoText = refuse("no_text", "give text, markdown_text, blocks or attachments with something to show")

// text is the content of a message, in Markdown.
type text struct {
	body, attachments string
	// files holds URLs that must end the content (NIP-92).
	files string
	// links holds the tags for the channels that the text refers to.
	links nostr.Tags
}

func (t text) isBlank() bool { return strings.TrimSpace(t.body+t.attachments+t.files) == "" }

// convert converts the arguments text, blocks and attachments, or takes markdown_text as it is. It does not write a
// private channel's name, because the message's readers need not be in that channel.
func (c *slackCall) convert(ctx context.Context) (t text, err error) {
	if t.body = c.args.Text("markdown_text"); t.body != "" {
		return t, nil
	}
	var channelIDs []string
	converter := mrkdwn.Converter{Notifies: true, Channel: func(id, _ string) string {
		if len(channelIDs) < maxLinks && !slices.Contains(channelIDs, id) {
			channelIDs = append(channelIDs, id)
		}
		return ""
	}}
	result := converter.Convert(c.args)
	if len(result.IDs) > 0 {
		var channels map[string]destination
		err := c.read(ctx, func(r txn.Reader) (err error) {
			if converter.Known, err = c.translate(ctx, r, result); err == nil {
				channels, err = linkedChannels(ctx, r, channelIDs)
			}
			return err
		})
		if err != nil {
			return t, err
		}
		for _, id := range channelIDs {
			if ch, ok := channels[id]; ok && !ch.Private {
				t.links = append(t.links, nostr.Tag{"channel", ch.H, ch.Name})
			}
		}
		converter.Channel = func(id, label string) string {
			if channels[id].Private {
				return cmp.Or(label, "private-channel")
			}
			return channels[id].Name
		}
		result = converter.Convert(c.args)
	}
	if result.Cut {
		c.result.warn(warnTruncated, mrkdwn.ProblemCut)
	}
	if result.Dropped {
		c.result.warn(warnDropped, mrkdwn.ProblemDropped)
	}
	t.body = result.Body
	t.attachments = result.Attachments
	return t, nil
}

// translate returns what the IDs of a first conversion stand for. An image can name one of the token's uploads.
func (c *slackCall) translate(ctx context.Context, r txn.Reader, first mrkdwn.Result) (map[string]string, error) {
	known, err := TranslateSlackIDs(ctx, r, first.IDs)
	if err != nil || !first.Dropped {
		return known, err
	}
	for _, id := range first.IDs {
		switch u, err := c.findUpload(ctx, r, id); {
		case err == nil:
			known[id] = u.File.URL
		case !errors.Is(err, pgx.ErrNoRows):
			return nil, fmt.Errorf("find upload: %w", err)
		}
	}
	return known, nil
}

// linkedChannels returns the channels that the bot can see, by the local or Slack ID that a text has for them.
func linkedChannels(ctx context.Context, r txn.Reader, ids []string) (map[string]destination, error) {
	channels := map[string]destination{}
	for _, id := range ids {
		switch ch, err := findByAnyID(ctx, r, id); {
		case err == nil:
			channels[id] = ch
		case !errors.Is(err, errNoChannel):
			return nil, err
		}
	}
	return channels, nil
}

// keepOmitted completes an update of one of the token's messages. As in Slack, the text stays if the update has only
// attachments, and the attachments stay if it has none.
func (c *slackCall) keepOmitted(ctx context.Context, message nostr.ID, t *text) error {
	hasBody := c.args.Has("text") || c.args.Has("blocks") || c.args.Has("markdown_text")
	hasAttachments := c.args.Has("attachments")
	var shown *nostr.Event
	err := c.read(ctx, func(r txn.Reader) error {
		if err := checkPosted(ctx, r, message); err != nil {
			return err
		}
		last, err := latestEdit(ctx, r, message)
		if err == nil {
			shown, err = events.Read(ctx, r, cmp.Or(last.ID, message))
		}
		return err
	})
	switch {
	case err != nil:
		return err
	case shown == nil:
		return errNotPosted
	case !hasBody && !hasAttachments:
		return errNoText
	}
	if addsMention(shown.Content, markdown.Join("\n\n", t.body, t.attachments)) {
		c.result.warn(warnMissed, mentionInUpdate)
	}
	value, _ := shown.Tags.First(attachmentsTag)
	offset, err := strconv.Atoi(value)
	if err != nil || offset > len(shown.Content) {
		offset = len(shown.Content)
	}
	kept := ""
	switch {
	case !hasBody:
		kept = strings.TrimRight(shown.Content[:offset], "\n")
		t.body = kept
	case !hasAttachments:
		kept = shown.Content[offset:]
		t.attachments = kept
	}
	for link := range shown.Tags.All("channel") {
		if len(link) > 2 && strings.Contains(kept, "#"+link[2]) && !t.links.Has("channel", link.Value()) {
			t.links = append(t.links, link)
		}
	}
	if t.isBlank() {
		return errNoText
	}
	return nil
}

// publishText publishes a message or an edit with as much of t as the relay stores.
func (c *slackCall) publishText(ctx context.Context, ev *nostr.Event, t text) error {
	whole := markdown.Join("\n\n", t.body, t.attachments)
	fitted := c.fit(whole, len(t.files))
	if fitted != whole {
		c.result.warn(warnTruncated, mrkdwn.ProblemCut)
	}
	ev.Content = markdown.Join("\n\n", fitted, t.files)
	tags, err := c.emojiTags(ctx, fitted)
	if err != nil {
		return err
	}
	if offset := len(whole) - len(t.attachments); offset < len(fitted) && ev.Content[:offset] == whole[:offset] {
		tags = append(tags, nostr.Tag{attachmentsTag, strconv.Itoa(offset)})
	}
	_, err = c.publish(ctx, ev, append(tags, t.links...)...)
	return err
}

// fit cuts content until it leaves reserved bytes of the limit on content, and its JSON leaves room for tags.
func (c *slackCall) fit(content string, reserved int) string {
	const minSize = 16
	maxJSON := min(c.Signer.MaxBytes(), wire.DefaultLimits().Frame) * 7 / 8
	size := len(content)
	if limit := c.Signer.Limits.Content; limit > 0 {
		size = min(size, limit-reserved-len("\n\n"))
	}
	for ; ; size = size * 7 / 8 {
		ev := nostr.Event{Content: markdown.Truncate(content, max(size, minSize))}
		if size <= minSize || len(ev.AppendJSON(nil)) <= maxJSON {
			return ev.Content
		}
	}
}

// sqlEmojiSets returns the $2 newest emoji sets, as far as they fit in $3 bytes.
var sqlEmojiSets = stmt.Query3[tenant.ID, int, int64, commitlog.JSON](`
SELECT body FROM (
    SELECT e.body, sum(e.size) OVER (ORDER BY e.ord DESC ROWS UNBOUNDED PRECEDING) AS total FROM (
        SELECT * FROM ingest.events WHERE community_id = $1 AND kind = 30030 AND ord >= 0
        ORDER BY ord DESC LIMIT $2) AS e
    WHERE e.channel_id IS NULL AND e.audience IS NULL AND `+access.Live("$1", "e", access.DatabaseTime)+`
) AS sets WHERE total <= $3`, stmt.Uses("events_kind"))

// emojiTags returns the tags that show the community's custom emoji in content (NIP-30).
func (c *slackCall) emojiTags(ctx context.Context, content string) (nostr.Tags, error) {
	ev := &nostr.Event{Content: content}
	err := emoji.Tag(ev, func() ([]emoji.Emoji, error) {
		var sets []*nostr.Event
		err := c.read(ctx, func(r txn.Reader) error {
			sets = nil
			newest := sqlEmojiSets(r.Community, emoji.MaxSets, maxEmojiBytes)
			return newest.Each(ctx, r.Conn, func(body commitlog.JSON) error {
				set, err := wire.DecodeEvent(body, wire.Limits{})
				if err == nil {
					sets = append(sets, set)
				}
				return err
			})
		})
		return emoji.In(sets, c.caller.BaseURL()), err
	})
	return ev.Tags, err
}
