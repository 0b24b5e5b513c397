package sdk

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

const (
	// maxSaved is the number of reminder events that are read, including completed reminders.
	maxSaved = 1000
	// previewLength is the number of characters of a message that Buzz's apps show in a reminder.
	previewLength = 100
	// A completed reminder expires after one to three times minKept, so that its expiry does not reveal when
	// it was completed.
	minKept = 30 * 24 * time.Hour
)

// Saved is a message or a note that the user has saved for later (kind 30300, NIP-ER).
type Saved struct {
	// ID is the d tag, which stays the same when the item changes.
	ID string `json:"id"`
	// Target is the saved message's ID, or zero for a note.
	Target nostr.ID `json:"target,omitzero"`
	// Message is nil if Target is zero, was deleted, or is in a channel that the user cannot read.
	Message *Message `json:"message,omitempty"`
	Note    string   `json:"note,omitempty"`
	// Due is the time of the reminder, or zero if there is none.
	Due time.Time `json:"due,omitzero"`
}

// savedContent is the plaintext of a reminder event.
type savedContent struct {
	Target *savedTarget `json:"target,omitempty"`
	Note   string       `json:"note,omitempty"`
	Status string       `json:"status"`
}

// savedTarget contains NIP-ER's field, followed by the four fields that Buzz's apps require.
type savedTarget struct {
	ID      string `json:"id"`
	EventID string `json:"eventId"`
	Channel string `json:"channelId"`
	Preview string `json:"preview"`
	Author  string `json:"authorPubkey"`
}

// forSelf encrypts or decrypts text that only the user reads. A Client without a key asks the relay.
func (c *Client) forSelf(
	ctx context.Context, text string, local func(*nostr.SecretKey, nostr.PubKey, string) (string, error),
	remote api.Operation[api.Text, api.Text],
) (string, error) {
	if c.cfg.Key != nil {
		return local(c.cfg.Key, c.PubKey(), text)
	}
	out, err := remote.Call(ctx, c, api.Text{Text: text})
	return out.Text, err
}

// publishSaved encrypts content into event, and publishes it.
func (c *Client) publishSaved(ctx context.Context, event *nostr.Event, content any) (Receipt, error) {
	text, err := json.Marshal(content)
	if err != nil {
		return Receipt{}, err
	}
	event.Kind = nostr.KindReminder
	if event.Content, err = c.forSelf(ctx, string(text), nip44.Encrypt, api.EncryptForSelf); err != nil {
		return Receipt{}, fmt.Errorf("encrypt the saved item: %w", err)
	}
	return c.Publish(ctx, event)
}

// Save saves a message with an optional note. Unless due is zero, the relay reminds the user then, which
// must be within [nostr.MaxReminderDelay]. It returns ErrNotFound if the user cannot read the message.
func (c *Client) Save(ctx context.Context, message nostr.ID, note string, due time.Time) (Saved, error) {
	m, err := c.Message(ctx, message)
	if err != nil {
		return Saved{}, err
	}
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	saved := Saved{ID: hex.EncodeToString(id[:]), Target: message, Message: &m, Note: note}
	event := &nostr.Event{Tags: nostr.Tags{{"d", saved.ID}}}
	if !due.IsZero() {
		saved.Due = time.Unix(due.Unix(), 0)
		event.Tags = append(event.Tags, nostr.Tag{"not_before", strconv.FormatInt(due.Unix(), 10)})
	}
	target := &savedTarget{
		ID: m.ID.String(), EventID: m.ID.String(), Channel: m.Channel, Author: m.Author.String(),
		Preview: fmt.Sprintf("%.*s", previewLength, m.Text),
	}
	_, err = c.publishSaved(ctx, event, savedContent{Target: target, Note: note, Status: "pending"})
	return saved, err
}

// savedEvents returns the user's reminder events, newest first, except those that are plainly completed.
func (c *Client) savedEvents(ctx context.Context) ([]Event, error) {
	events, err := Collect(c.Events(ctx, nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindReminder}, Authors: []nostr.PubKey{c.PubKey()}, Limit: new(maxSaved),
	}))
	return slices.DeleteFunc(events, func(e Event) bool {
		return e.Tags.Count("not_before") == 0 && e.Tags.Count("expiration") > 0
	}), err
}

// SavedItems returns what the user has saved and not completed, most recently changed first. It skips the
// items that it cannot decrypt.
func (c *Client) SavedItems(ctx context.Context) ([]Saved, error) {
	events, err := c.savedEvents(ctx)
	if err != nil {
		return nil, err
	}
	var items []Saved
	for _, event := range events {
		text, err := c.forSelf(ctx, event.Content, nip44.Decrypt, api.DecryptForSelf)
		if err != nil && !errors.Is(err, nip44.ErrInvalid) && !errors.Is(err, ErrInvalid) {
			return nil, fmt.Errorf("decrypt a saved item: %w", err)
		}
		if item, ok := parseSaved(event, text); ok {
			items = append(items, item)
		}
	}
	messages, err := c.messagesByID(ctx, convert(items, func(s Saved) nostr.ID { return s.Target }))
	for i := range items {
		items[i].Message = messages[items[i].Target]
	}
	return items, err
}

func parseSaved(event Event, text string) (item Saved, pending bool) {
	var content savedContent
	if json.Unmarshal([]byte(text), &content) != nil || content.Status != "pending" {
		return item, false
	}
	item = Saved{ID: event.DTag(), Note: content.Note}
	if content.Target != nil {
		item.Target, _ = nostr.ParseID(cmp.Or(content.Target.EventID, content.Target.ID)) // zero if malformed
	}
	if at, ok, _ := event.NotBefore(); ok {
		item.Due = time.Unix(at, 0)
	}
	return item, true
}

// FinishSaved completes the only saved item whose ID starts with prefix, and cancels its reminder. It returns
// ErrNotFound if there is none.
func (c *Client) FinishSaved(ctx context.Context, prefix string) (Receipt, error) {
	events, err := c.savedEvents(ctx)
	events = slices.DeleteFunc(events, func(e Event) bool { return !strings.HasPrefix(e.DTag(), prefix) })
	switch {
	case err != nil:
		return Receipt{}, err
	case len(events) == 0:
		return Receipt{}, c.notFound("saved item", prefix)
	case len(events) > 1:
		return Receipt{}, fmt.Errorf("%d saved items match %q; give more of the ID", len(events), prefix)
	}
	old := events[0]
	text, err := c.forSelf(ctx, old.Content, nip44.Decrypt, api.DecryptForSelf)
	if err != nil {
		return Receipt{}, fmt.Errorf("decrypt the saved item: %w", err)
	}
	var content map[string]any // keeps the fields of other clients
	if json.Unmarshal([]byte(text), &content) != nil || content == nil {
		return Receipt{}, c.notFound("saved item", prefix)
	}
	content["status"] = "done"
	expiry := time.Now().Add(minKept + mathrand.N(2*minKept)) //nolint:gosec // not a secret
	return c.publishSaved(ctx, &nostr.Event{
		CreatedAt: max(time.Now().Unix(), old.CreatedAt+1),
		Tags:      nostr.Tags{{"d", old.DTag()}, {"expiration", strconv.FormatInt(expiry.Unix(), 10)}},
	}, content)
}

// RecoverSaved copies the saved items that the user's earlier keys in escrow have not completed, and returns their
// number. It skips those that it has copied before.
func (c *Client) RecoverSaved(ctx context.Context) (copied int, err error) {
	query := api.EarlierDataQuery{Kind: int(nostr.KindReminder)}
	for more := true; more; more = query.After != "" {
		page, err := api.ListEarlierData.Call(ctx, c, query)
		if err != nil {
			return copied, err
		}
		for _, item := range page.Items {
			isNew, err := c.recoverItem(ctx, item)
			if err != nil {
				return copied, err
			}
			if isNew {
				copied++
			}
		}
		query.After = page.Next
	}
	return copied, nil
}

func (c *Client) recoverItem(ctx context.Context, item api.EarlierData) (copied bool, err error) {
	old, err := wire.DecodeEvent(item.Event, wire.Limits{})
	if err != nil {
		return false, fmt.Errorf("decode a saved item: %w", err)
	}
	var content savedContent
	if isValid := json.Unmarshal([]byte(item.Text), &content) == nil; !isValid || content.Status != "pending" {
		return false, nil
	}
	own, err := Collect(c.Events(ctx, nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindReminder}, Authors: []nostr.PubKey{c.PubKey()},
		Tags: []nostr.TagCondition{{Name: 'd', Values: []string{old.DTag()}}},
	}))
	if err != nil || len(own) > 0 {
		return false, err
	}
	_, err = c.publishSaved(ctx, &nostr.Event{Tags: old.Tags}, json.RawMessage(item.Text))
	return err == nil, err
}
