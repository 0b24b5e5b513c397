package sdk

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

const (
	// emojiSet is the d tag of the set that each user adds to the community's custom emoji.
	emojiSet = "buzz:custom-emoji"
	// maxEmojiTags is the number of different custom emoji in one message.
	maxEmojiTags = 50
	// maxEmojiBytes is the size of the largest image that the web app shows.
	maxEmojiBytes = 256 << 10
)

// MaxEmojiSets is the number of sets that count, as in Buzz's apps.
const MaxEmojiSets = 500

// standardEmoji contains a comment line, and then the names that the web app completes.
//
//go:generate ./emoji_names.sh
//go:embed emoji_names.txt
var standardEmoji string

var standardEmojiNames = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{}
	_, list, _ := strings.Cut(standardEmoji, "\n")
	for name := range strings.FieldsSeq(list) {
		names[name] = true
	}
	return names
})

var (
	emojiName = regexp.MustCompile(`^[a-z0-9_-]{1,64}$`)
	emojiCode = regexp.MustCompile(`:[a-z0-9_-]+:`)
	// timeOfDay matches text such as 10:30:00, which names no emoji and should cost no query.
	timeOfDay = regexp.MustCompile(`\d+(:\d+){2,}`)
)

// Emoji is one of a community's custom emoji (NIP-30). Text refers to it as :Name:.
type Emoji struct {
	Name string `json:"name"`
	// URL is on the community's own host, whatever host its author named.
	URL    string       `json:"url"`
	Author nostr.PubKey `json:"author"`
}

// CheckEmojiName returns an error unless a custom emoji can have the name. It refuses a standard emoji's name,
// such as tada, because everyone who typed it would send the custom image.
func CheckEmojiName(name string) error {
	if !emojiName.MatchString(name) {
		return fmt.Errorf("invalid emoji name %q: use 1 to 64 lowercase letters, digits, hyphens and underscores", name)
	}
	if standardEmojiNames()[name] {
		return fmt.Errorf(":%s: is a standard emoji; choose another name", name)
	}
	return nil
}

func nameOfEmoji(tag nostr.Tag) string { return strings.ToLower(strings.Trim(tag.Value(), ":")) }

// parseEmoji takes only the file's name from the URL. Another host could track the users who see
// the emoji.
func parseEmoji(base string, author nostr.PubKey, tag nostr.Tag) (_ Emoji, ok bool) {
	if len(tag) < 3 || CheckEmojiName(nameOfEmoji(tag)) != nil {
		return Emoji{}, false
	}
	file := path.Base(tag[2])
	if _, _, err := blossom.ParseName(file); err != nil {
		return Emoji{}, false
	}
	if rest, isSocket := strings.CutPrefix(base, "ws"); isSocket {
		base = "http" + rest
	}
	local, err := url.JoinPath(base, "media", url.PathEscape(file))
	return Emoji{Name: nameOfEmoji(tag), URL: local, Author: author}, err == nil
}

// CustomEmoji returns the community's custom emoji, sorted by name. They are the union of the 500 most
// recently changed sets (kind 30030). If several sets have a name, the most recent one wins.
func (c *Client) CustomEmoji(ctx context.Context) ([]Emoji, error) {
	filter := Tagged('d', []string{emojiSet}, nostr.KindEmojiSet)
	filter.Limit = new(MaxEmojiSets)
	found, err := c.Query(ctx, filter)
	var sets []*nostr.Event
	for _, set := range found {
		sets = append(sets, set.Event)
	}
	return EmojiIn(sets, c.cfg.URL), err
}

// EmojiIn returns the custom emoji of the relay at base, sorted by name. sets are events of kind 30030, newest first.
func EmojiIn(sets []*nostr.Event, base string) (all []Emoji) {
	for _, set := range sets {
		for tag := range set.Tags.All("emoji") {
			if emoji, ok := parseEmoji(base, set.PubKey, tag); ok && set.DTag() == emojiSet {
				all = append(all, emoji)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Emoji) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b Emoji) bool { return a.Name == b.Name })
}

// emojiCodes returns the parts of text that can name an emoji, such as ":404:".
func emojiCodes(text string) []string {
	return emojiCode.FindAllString(timeOfDay.ReplaceAllString(text, " "), -1)
}

// TagEmoji adds a tag to an unsigned event for each custom emoji in its content, so that readers see the
// image. It does nothing if the Client's credential may not read the emoji.
func (c *Client) TagEmoji(ctx context.Context, event *nostr.Event) error {
	return TagEmojiFrom(event, func() ([]Emoji, error) { return c.CustomEmoji(ctx) })
}

// TagEmojiFrom is like [Client.TagEmoji]. It calls list only if the content can have a custom emoji.
func TagEmojiFrom(event *nostr.Event, list func() ([]Emoji, error)) error {
	codes := emojiCodes(event.Content)
	if len(codes) == 0 {
		return nil
	}
	all, err := list()
	if err != nil && !errors.Is(err, ErrDenied) {
		return fmt.Errorf("read custom emoji: %w", err)
	}
	for _, emoji := range all {
		isUsed := slices.Contains(codes, ":"+emoji.Name+":")
		if isUsed && !event.Tags.Has("emoji", emoji.Name) && event.Tags.Count("emoji") < maxEmojiTags {
			event.Tags = append(event.Tags, nostr.Tag{"emoji", emoji.Name, emoji.URL})
		}
	}
	return nil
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
	filter := Tagged('d', []string{emojiSet}, nostr.KindEmojiSet)
	filter.Authors = []nostr.PubKey{c.PubKey()}
	old, exists, err := c.latest(ctx, filter)
	set := &nostr.Event{Kind: nostr.KindEmojiSet, Tags: nostr.Tags{{"d", emojiSet}}}
	if !exists {
		set.Tags = append(set.Tags, nostr.Tag{nostr.RevisionTag, nostr.NoRevision})
		return set, false, err
	}
	set.Tags = append(set.Tags, nostr.Tag{nostr.RevisionTag, old.ID.String()})
	set.CreatedAt = max(time.Now().Unix(), old.CreatedAt+1)
	for tag := range old.Tags.All("emoji") {
		if nameOfEmoji(tag) == name {
			hadName = true
		} else {
			set.Tags = append(set.Tags, tag)
		}
	}
	return set, hadName, nil
}
