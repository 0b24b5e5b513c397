package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// searchPageSize is the relay's maximum.
const searchPageSize = 100

// messageKinds are the kinds of channel messages.
var messageKinds = kind.Messages()

// Message is an event as a chat client shows it, with its latest edit and its reactions applied.
type Message struct {
	ID      nostr.ID     `json:"id"`
	Channel string       `json:"channel"`
	Author  nostr.PubKey `json:"author,omitzero"`
	// CurrentKey is the key that has replaced Author, or zero.
	CurrentKey nostr.PubKey `json:"current_key,omitzero"`
	// AuthorName is empty if the author has no profile.
	AuthorName string `json:"author_name,omitempty"`
	// Webhook is the name of the incoming webhook that posted the message, if one did.
	Webhook string `json:"webhook,omitempty"`
	// Workflow is true if a workflow posted the message.
	Workflow bool `json:"workflow,omitempty"`
	// Assistant is the name that an assistant gave itself, if it posted the message for Author.
	Assistant string    `json:"assistant,omitempty"`
	Time      time.Time `json:"time"`
	Text      string    `json:"text"`
	Edited    bool      `json:"edited,omitempty"`
	// ReplyTo is the parent's ID, or zero.
	ReplyTo nostr.ID `json:"reply_to,omitzero"`
	// Quote is the ID of the message that this one quotes or forwards, or zero. See [Quoted].
	Quote nostr.ID `json:"quote,omitzero"`
	// Reactions counts the reactions by emoji.
	Reactions map[string]int `json:"reactions,omitempty"`
	// Replies is the size of the message's thread. Only History sets it.
	Replies int `json:"replies,omitempty"`
	// Deleted is true if the message is gone, but its thread remains. It then has no author or text. Only History
	// sets it.
	Deleted bool `json:"deleted,omitempty"`
	// Canvas is true if Text is the channel's canvas, which Author saved last. Only Search sets it.
	Canvas bool `json:"canvas,omitempty"`
	// Snippet is the part of Text that matches the query. Only Search sets it.
	Snippet string `json:"snippet,omitempty"`
}

// Page selects the newest messages of a channel or thread.
type Page struct {
	// Limit is the maximum number of messages. It must be positive.
	Limit int
	// Before, unless zero, selects only messages that precede this message. Use [Messages.Older].
	Before nostr.ID
}

// Messages is a page of a channel, a thread or a search.
type Messages struct {
	// Messages is in arrival order, except in a search.
	Messages []Message `json:"messages"`
	// Older is the Page.Before for the previous page, or zero if there is none.
	Older nostr.ID `json:"older,omitzero"`
	// AnyWord is true if a search found nothing with all of its words, and matched any of them instead.
	AnyWord bool `json:"any_word,omitempty"`
	// Reindexing is true if a search may have missed older messages, because the relay is rebuilding its index.
	Reindexing bool `json:"reindexing,omitempty"`
	// InvalidFilters lists the filters of a search whose value is not valid. They were searched for as text.
	InvalidFilters []string `json:"invalid_filters,omitempty"`
}

// ShortOlder returns the [Message.ShortID] for Older.
func (m *Messages) ShortOlder() string {
	oldest := Message{ID: m.Older, Deleted: len(m.Messages) > 0 && m.Messages[0].Deleted}
	return oldest.ShortID()
}

// History returns a channel's top-level messages, or ErrNotFound. Like the web app, it orders
// messages by their arrival at the relay, so a message that was written offline follows the
// messages that were sent meanwhile.
func (c *Client) History(ctx context.Context, channel string, page Page) (Messages, error) {
	return c.read(ctx, api.Timeline{Channel: channel}, page)
}

// Thread returns the root of the thread that contains a message, followed by a page of replies. id can also
// be that of a deleted root.
func (c *Client) Thread(ctx context.Context, id nostr.ID, page Page) (Messages, error) {
	message, err := c.Event(ctx, id)
	if errors.Is(err, ErrNotFound) {
		message, err = c.anyReply(ctx, id)
	}
	if err != nil {
		return Messages{}, err
	}
	thread, err := c.ThreadOf(ctx, message.Event)
	if err != nil {
		return Messages{}, err
	}
	return c.read(ctx, thread, page)
}

// ReplyTarget returns the event to pass to [Reply], or ErrNotFound. Its e tag names the thread's root, so it
// can differ from the stored event. For the deleted root of a thread, the event has only the ID, the channel and
// the kind of the replies.
func (c *Client) ReplyTarget(ctx context.Context, id nostr.ID) (*nostr.Event, error) {
	message, err := c.Event(ctx, id)
	if err == nil {
		c.dateAfter(message)
		return c.withRoot(ctx, *message.Event)
	}
	if !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	reply, err := c.anyReply(ctx, id)
	if err != nil {
		return nil, err
	}
	return &nostr.Event{ID: id, Kind: reply.Kind, Tags: channelTags(reply.Event)}, nil
}

// withRoot makes a reply in a channel name the root of its thread. If a deleted reply hides the root, the oldest
// ancestor that remains takes its place.
func (c *Client) withRoot(ctx context.Context, message nostr.Event) (*nostr.Event, error) {
	channel, ok := message.Channel()
	if !ok || Parent(&message).IsZero() {
		return &message, nil
	}
	oldest, err := c.oldestAncestor(ctx, &message)
	if err != nil {
		return nil, err
	}
	root := threadRoot(oldest)
	if root != oldest.ID {
		page, err := c.Timeline(ctx, api.HistoryRequest{Timeline: api.Timeline{Channel: channel, Thread: root}, Limit: 1})
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		if len(page.Messages) == 0 {
			root = oldest.ID
		}
	}
	message.Tags = slices.DeleteFunc(slices.Clone(message.Tags), func(tag nostr.Tag) bool { return tag.Key() == "e" })
	message.Tags = append(message.Tags, nostr.ReplyTag(root.String()))
	return &message, nil
}

// anyReply returns a message that names id as its parent or root, or ErrNotFound.
func (c *Client) anyReply(ctx context.Context, id nostr.ID) (Event, error) {
	for e, err := range c.Events(ctx, Tagged('e', []string{id.String()}, api.MessageKinds()...)) {
		if err != nil {
			return Event{}, err
		}
		if parent := Parent(e.Event); parent == id || !parent.IsZero() && markedID(e.Event, "root") == id {
			return e, nil
		}
	}
	return Event{}, c.notFound("event", id)
}

// read returns the newest messages of a timeline. Those of a thread follow its root, unless the root
// was deleted.
func (c *Client) read(ctx context.Context, in api.Timeline, page Page) (result Messages, err error) {
	var root []Message
	request := api.HistoryRequest{Timeline: in, Before: page.Before, Kinds: messageKinds}
	for more := true; more && len(result.Messages) < page.Limit; {
		request.Limit = min(page.Limit-len(result.Messages), api.MaxHistoryLimit)
		got, err := c.Timeline(ctx, request)
		if errors.Is(err, ErrNotFound) && request.Before.IsZero() {
			err = c.notFound("channel", in.Channel)
		}
		if err != nil {
			return Messages{}, err
		}
		rows, err := c.renderPage(ctx, in, got)
		if err != nil {
			return Messages{}, err
		}
		if len(rows) > 0 && rows[0].ID == in.Thread {
			root = rows[:1]
			rows = rows[1:]
		}
		result.Messages = append(rows, result.Messages...)
		more = got.HasOlder && len(rows) > 0
		request.Before = nostr.ID{}
		if more {
			request.Before = rows[0].ID
		}
	}
	result.Messages = slices.Insert(result.Messages, 0, root...)
	result.Older = request.Before
	return result, nil
}

// renderPage returns a page's messages and placeholders, which follow the root if the page has one.
func (c *Client) renderPage(ctx context.Context, in api.Timeline, page TimelinePage) ([]Message, error) {
	if len(page.Related) > 0 && page.Related[0].ID == in.Thread {
		page.Messages = slices.Insert(page.Messages, 0, page.Related[0])
	}
	rows, err := c.renderWith(ctx, page.Messages, page.Related)
	if err != nil {
		return nil, err
	}
	for _, p := range page.Placeholders {
		deleted := Message{ID: p.ID, Channel: in.Channel, Time: time.Unix(p.ArrivedAt, 0).UTC(), Deleted: true}
		rows = slices.Insert(rows, min(max(p.Index, 0), len(rows)), deleted)
	}
	for _, thread := range page.Threads {
		if i := slices.IndexFunc(rows, func(m Message) bool { return m.ID == thread.Root }); i >= 0 {
			rows[i].Replies = thread.Replies
		}
	}
	return rows, nil
}

// Search returns up to limit messages and canvases, best match first. The query supports "phrases", OR,
// -word, word*, from:USER, in:CHANNEL, before:DATE, after:DATE and has:link.
func (c *Client) Search(ctx context.Context, query string, limit int) (result Messages, err error) {
	var events []Event
	var snippets []string
	kinds := append([]nostr.Kind{nostr.KindThread, nostr.KindComment, nostr.KindCanvas}, messageKinds...)
	request := api.SearchRequest{Query: query, Kinds: kinds}
	for more := true; more && len(events) < limit; {
		request.Limit = min(limit-len(events), searchPageSize)
		page, err := api.SearchText.Call(ctx, c, request)
		if err != nil {
			return result, err
		}
		for _, hit := range page.Hits {
			var event Event
			if err := event.UnmarshalJSON(hit.Event); err != nil {
				return result, err
			}
			events = append(events, event)
			snippets = append(snippets, strings.Join(convert(hit.Snippet, func(f api.Fragment) string { return f.Text }), ""))
		}
		result.AnyWord = result.AnyWord || page.AnyWord
		result.Reindexing = result.Reindexing || page.Reindexing
		result.InvalidFilters = page.InvalidFilters
		request.Cursor = page.NextCursor
		more = page.NextCursor != ""
	}
	result.Messages, err = c.render(ctx, events)
	for i := range result.Messages {
		result.Messages[i].Snippet = snippets[i]
		result.Messages[i].Canvas = events[i].Kind == nostr.KindCanvas
	}
	return result, err
}

// FilterNote explains m.InvalidFilters to whoever typed them. It returns "" if there are none.
func (m Messages) FilterNote() string {
	if len(m.InvalidFilters) == 0 {
		return ""
	}
	return "not a valid filter, so searched for as text: " + strings.Join(m.InvalidFilters, ", ") +
		"; before: and after: take a date such as 2026-01-31, an RFC 3339 time or an age such as 7d, " +
		"and has: takes link, code, file, image, video or audio"
}

// Message returns one message, or ErrNotFound.
func (c *Client) Message(ctx context.Context, id nostr.ID) (Message, error) {
	event, err := c.Event(ctx, id)
	if err != nil {
		return Message{}, err
	}
	messages, err := c.render(ctx, []Event{event})
	if err != nil {
		return Message{}, err
	}
	return messages[0], nil
}

// messagesByID returns the requested messages that the user can read.
func (c *Client) messagesByID(ctx context.Context, ids []nostr.ID) (map[nostr.ID]*Message, error) {
	byID := map[nostr.ID]*Message{}
	for chunk := range slices.Chunk(ids, pageSize) {
		events, err := c.Query(ctx, nostr.Filter{IDs: chunk, Limit: new(len(chunk))})
		if err != nil {
			return nil, err
		}
		messages, err := c.render(ctx, events)
		if err != nil {
			return nil, err
		}
		for i := range messages {
			byID[messages[i].ID] = &messages[i]
		}
	}
	return byID, nil
}

// Feed returns up to limit (at most 100) recent items for the user. The types are "mentions",
// "needs_action" and "activity"; the default is the first two. Each type is sorted newest first.
func (c *Client) Feed(ctx context.Context, limit int, types ...string) ([]Message, error) {
	if len(types) == 0 {
		types = []string{"needs_action", "mentions"}
	}
	events, err := c.queryExtended(ctx, map[string]any{"feed_types": types, "limit": limit})
	if err != nil {
		return nil, err
	}
	return c.render(ctx, events)
}

// render converts events to messages, in the same order.
func (c *Client) render(ctx context.Context, events []Event) ([]Message, error) {
	var related []Event
	for targets := range slices.Chunk(convert(events, func(e Event) *nostr.Event { return e.Event }), pageSize) {
		for e, err := range c.Events(ctx, referringTo(targets, nostr.KindMessageEdit, nostr.KindReaction)) {
			if err != nil {
				return nil, err
			}
			related = append(related, e)
		}
	}
	return c.renderWith(ctx, events, related)
}

// renderWith is like render for a caller that has the related events, newest first.
func (c *Client) renderWith(ctx context.Context, events, related []Event) ([]Message, error) {
	authors, err := c.authors(ctx, convert(events, func(e Event) nostr.PubKey { return Author(e.Event) }))
	if err != nil {
		return nil, err
	}
	messages := make([]Message, len(events))
	byID := map[string]*Message{}
	for i, e := range events {
		author := Author(e.Event)
		messages[i] = Message{
			ID: e.ID, AuthorName: authors[author].name, Time: time.Unix(e.CreatedAt, 0).UTC(),
			Text: textOf(e), ReplyTo: Parent(e.Event), Quote: Quoted(e.Event), Reactions: map[string]int{},
		}
		messages[i].SetByline(e.Event)
		if current := authors[author].key; current != author {
			messages[i].CurrentKey = current
		}
		messages[i].Channel, _ = e.Channel()
		byID[e.ID.String()] = &messages[i]
	}
	applied := map[nostr.ID]bool{} // an event with several e tags can match several queries
	for _, e := range related {
		if m := byID[target(e)]; m != nil && !applied[e.ID] {
			applied[e.ID] = true
			m.apply(e)
		}
	}
	return messages, nil
}

// apply shows a reaction or an edit on its message.
func (m *Message) apply(related Event) {
	switch {
	case related.Kind == nostr.KindReaction:
		m.Reactions[related.Content]++
	case related.Kind == nostr.KindMessageEdit && !m.Edited: // the newest edit comes first
		m.Text = related.Content
		m.Edited = true
	}
}

// textOf returns the content of a message, or a description of an approval request or a huddle.
func textOf(e Event) string {
	if e.Kind == nostr.KindHuddleStarted {
		return "Started a huddle"
	}
	var request struct {
		Message string `json:"message"`
		Token   string `json:"token"`
	}
	if e.Kind != nostr.KindApprovalRequested || json.Unmarshal([]byte(e.Content), &request) != nil {
		return e.Content
	}
	return "Approval requested: " + request.Message + " (token " + request.Token + ")"
}

// target returns the ID that the relay authorized: an edit's first e tag, or a reaction's last.
func target(e Event) (id string) {
	for tag := range e.Tags.All("e") {
		id = tag.Value()
		if e.Kind == nostr.KindMessageEdit {
			break
		}
	}
	return id
}

// LatestEdit returns the edit that clients show in place of a message, or nil if it has none.
func (c *Client) LatestEdit(ctx context.Context, message nostr.ID) (*Event, error) {
	return c.latestEdit(ctx, &nostr.Event{ID: message})
}

func (c *Client) latestEdit(ctx context.Context, message *nostr.Event) (*Event, error) {
	for edit, err := range c.Events(ctx, referringTo([]*nostr.Event{message}, nostr.KindMessageEdit)) {
		if err != nil {
			return nil, err
		}
		if target(edit) == message.ID.String() {
			return &edit, nil
		}
	}
	return nil, nil
}

// EditMessage replaces the text of a message. Unlike publishing [Edit], it also takes effect if
// there was another edit in the same second, and keeps the attachments that the latest edit has set. After a
// short burst, it makes one edit a second, because the relay refuses edits that are dated far ahead.
func (c *Client) EditMessage(ctx context.Context, message *nostr.Event, text string) (Receipt, error) {
	edit, err := Edit(message, text)
	if err != nil {
		return Receipt{}, err
	}
	if err := c.TagEmoji(ctx, edit); err != nil {
		return Receipt{}, err
	}
	previous, err := c.latestEdit(ctx, message)
	if err != nil {
		return Receipt{}, err
	}
	if previous != nil {
		edit.CreatedAt = max(time.Now().Unix(), previous.CreatedAt+1)
		edit.Tags = slices.AppendSeq(edit.Tags, previous.Tags.All("imeta"))
		edit.Tags = slices.AppendSeq(edit.Tags, previous.Tags.All("attachments"))
	}
	if edit.CreatedAt > time.Now().Unix()+nostr.MaxMessageLead {
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return Receipt{}, ctx.Err()
		}
	}
	return c.Publish(ctx, edit)
}

// Unreact deletes the user's reaction to an event, or returns ErrNotFound.
func (c *Client) Unreact(ctx context.Context, to *nostr.Event, reaction string) (Receipt, error) {
	filter := referringTo([]*nostr.Event{to}, nostr.KindReaction)
	filter.Authors = []nostr.PubKey{c.PubKey()}
	for event, err := range c.Events(ctx, filter) {
		if err != nil {
			return Receipt{}, err
		}
		if event.Content == reaction && target(event) == to.ID.String() {
			return c.Publish(ctx, Delete(event.Event, c.PubKey(), ""))
		}
	}
	return Receipt{}, c.notFound("reaction", reaction)
}

// SendDM opens the conversation with 1 to 8 other users and posts a message that notifies them. With a
// turn's credential, it waits until the agent's owner has approved the conversation.
func (c *Client) SendDM(ctx context.Context, text string, users ...nostr.PubKey) (Receipt, error) {
	open := OpenDM(users...)
	opened, err := c.Publish(ctx, open)
	for isHeld(err) {
		if _, err = api.AwaitApproval.Call(ctx, c, api.TurnApprovalRef{ID: open.ID.String()}); err == nil {
			opened, err = c.Publish(ctx, open) // the relay answers with the outcome
		}
	}
	if err != nil {
		return Receipt{}, err
	}
	return c.Publish(ctx, Mention(NewMessage(opened.Channel, text), users...))
}

func isHeld(err error) bool {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && rejected.Code == errcode.ApprovalRequired
}
