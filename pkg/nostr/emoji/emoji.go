// Package emoji reads a community's custom emoji from their sets, and tags the events that use them (NIP-30).
package emoji

import (
	"cmp"
	_ "embed"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
)

const (
	// SetName is the d tag of the set that each user adds to the community's custom emoji.
	SetName = "buzz:custom-emoji"
	// maxTags is the number of different custom emoji in one message.
	maxTags = 50
)

// MaxSets is the number of sets that count, as in Buzz's apps.
const MaxSets = 500

// standardEmoji contains a comment line, and then the names that the web app completes.
//
//go:generate ./names.sh
//go:embed names.txt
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

// CheckName returns an error unless a custom emoji can have the name. It refuses a standard emoji's name,
// such as tada, because everyone who typed it would send the custom image.
func CheckName(name string) error {
	if !emojiName.MatchString(name) {
		return fmt.Errorf("invalid emoji name %q: use 1 to 64 lowercase letters, digits, hyphens and underscores", name)
	}
	if standardEmojiNames()[name] {
		return fmt.Errorf(":%s: is a standard emoji; choose another name", name)
	}
	return nil
}

// NameOf returns the name in an emoji tag.
func NameOf(tag nostr.Tag) string { return strings.ToLower(strings.Trim(tag.Value(), ":")) }

// parse takes only the file's name from the URL. Another host could track the users who see
// the emoji.
func parse(base string, author nostr.PubKey, tag nostr.Tag) (_ Emoji, ok bool) {
	if len(tag) < 3 || CheckName(NameOf(tag)) != nil {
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
	return Emoji{Name: NameOf(tag), URL: local, Author: author}, err == nil
}

// In returns the custom emoji of the relay at base, sorted by name. sets are events of kind 30030, newest first.
func In(sets []*nostr.Event, base string) (all []Emoji) {
	for _, set := range sets {
		for tag := range set.Tags.All("emoji") {
			if emoji, ok := parse(base, set.PubKey, tag); ok && set.DTag() == SetName {
				all = append(all, emoji)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Emoji) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b Emoji) bool { return a.Name == b.Name })
}

// codesIn returns the parts of text that can name an emoji, such as ":404:".
func codesIn(text string) []string {
	return emojiCode.FindAllString(timeOfDay.ReplaceAllString(text, " "), -1)
}

// Tag adds a tag to an unsigned event for each custom emoji in its content. It calls list only if the content can
// have one.
func Tag(event *nostr.Event, list func() ([]Emoji, error)) error {
	codes := codesIn(event.Content)
	if len(codes) == 0 {
		return nil
	}
	all, err := list()
	if err != nil {
		return fmt.Errorf("read custom emoji: %w", err)
	}
	for _, emoji := range all {
		isUsed := slices.Contains(codes, ":"+emoji.Name+":")
		if isUsed && !event.Tags.Has("emoji", emoji.Name) && event.Tags.Count("emoji") < maxTags {
			event.Tags = append(event.Tags, nostr.Tag{"emoji", emoji.Name, emoji.URL})
		}
	}
	return nil
}
