package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/emoji"
)

// maxEmojiBytes is the size of the largest image that the web app shows.
const maxEmojiBytes = 256 << 10

// Emoji is one of a community's custom emoji (NIP-30). Text refers to it as :Name:.
type Emoji = emoji.Emoji

// CheckEmojiName returns an error unless a custom emoji can have the name. It refuses a standard emoji's name.
func CheckEmojiName(name string) error { return emoji.CheckName(name) }

// CustomEmoji returns the community's custom emoji, sorted by name. They are the union of the 500 most
// recently changed sets (kind 30030). If several sets have a name, the most recent one wins.
func (c *Client) CustomEmoji(ctx context.Context) ([]Emoji, error) {
	filter := Tagged('d', []string{emoji.SetName}, nostr.KindEmojiSet)
	filter.Limit = new(emoji.MaxSets)
	found, err := c.Query(ctx, filter)
	var sets []*nostr.Event
	for _, set := range found {
		sets = append(sets, set.Event)
	}
	return emoji.In(sets, c.cfg.URL), err
}

// TagEmoji adds a tag to an unsigned event for each custom emoji in its content, so that readers see the
// image. It does nothing if the Client's credential may not read the emoji.
func (c *Client) TagEmoji(ctx context.Context, event *nostr.Event) error {
	err := emoji.Tag(event, func() ([]Emoji, error) { return c.CustomEmoji(ctx) })
	if errors.Is(err, ErrDenied) {
		return nil
	}
	return err
}

// AddEmoji adds an uploaded image to the user's set, in place of any with the same name. It fails if
// someone else's emoji has the name, or the image exceeds 256 KiB.
func (c *Client) AddEmoji(ctx context.Context, name string, image blossom.Descriptor) (Receipt, error) {
	if err := CheckEmojiName(name); err != nil {
		return Receipt{}, err
	}
	if !slices.Contains([]string{"image/png", "image/gif", "image/jpeg", "image/webp"}, image.Type) {
		return Receipt{}, errors.New("an emoji must be a PNG, GIF, JPEG or WebP image")
	}
	if image.Size > maxEmojiBytes {
		return Receipt{}, errors.New("an emoji's image must not exceed 256 KiB")
	}
	all, err := c.CustomEmoji(ctx)
	if err != nil {
		return Receipt{}, err
	}
	if slices.ContainsFunc(all, func(e Emoji) bool { return e.Name == name && e.Author != c.PubKey() }) {
		return Receipt{}, fmt.Errorf("someone else has added :%s:; choose another name", name)
	}
	return c.changeEmojiSet(ctx, name, image.URL)
}

// RemoveEmoji removes an emoji from the user's set, or returns ErrNotFound. Messages that use it keep it.
func (c *Client) RemoveEmoji(ctx context.Context, name string) (Receipt, error) {
	return c.changeEmojiSet(ctx, name, "")
}

// changeEmojiSet removes an emoji if its URL is empty. It starts over if another client changes the set meanwhile.
func (c *Client) changeEmojiSet(ctx context.Context, name, imageURL string) (receipt Receipt, err error) {
	isConflict := func(err error) bool { // a WebSocket carries no code
		rejected, ok := errors.AsType[*client.RejectedError](err)
		return ok && strings.HasPrefix(rejected.Message, "invalid: conflict:")
	}
	err = new(Backoff).Retry(ctx, isConflict, func() error {
		set, hadName, err := c.emojiSetWithout(ctx, name)
		switch {
		case err != nil:
			return err
		case imageURL != "":
			set.Tags = append(set.Tags, nostr.Tag{"emoji", name, imageURL})
		case !hadName:
			return c.notFound("emoji of yours", name)
		}
		receipt, err = c.Publish(ctx, set)
		return err
	})
	return receipt, err
}

// emojiSetWithout builds the next version of the user's set, and reports whether the current
// version contains the name.
func (c *Client) emojiSetWithout(ctx context.Context, name string) (_ *nostr.Event, hadName bool, err error) {
	filter := Tagged('d', []string{emoji.SetName}, nostr.KindEmojiSet)
	filter.Authors = []nostr.PubKey{c.PubKey()}
	old, exists, err := c.latest(ctx, filter)
	set := &nostr.Event{Kind: nostr.KindEmojiSet, Tags: nostr.Tags{{"d", emoji.SetName}}}
	if !exists {
		set.Tags = append(set.Tags, nostr.Tag{nostr.RevisionTag, nostr.NoRevision})
		return set, false, err
	}
	set.Tags = append(set.Tags, nostr.Tag{nostr.RevisionTag, old.ID.String()})
	set.CreatedAt = max(time.Now().Unix(), old.CreatedAt+1)
	for tag := range old.Tags.All("emoji") {
		if emoji.NameOf(tag) == name {
			hadName = true
		} else {
			set.Tags = append(set.Tags, tag)
		}
	}
	return set, hadName, nil
}
