package sdk

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/emoji"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// serveEmoji returns Alice's client of a relay on which Bob has added the emoji.
func serveEmoji(t *testing.T, names ...string) *Client {
	t.Helper()
	opts := []nostrtest.Option{nostrtest.Kind(nostr.KindEmojiSet), nostrtest.Tag("d", emoji.SetName)}
	for _, name := range names {
		opts = append(opts, nostrtest.Tag("emoji", name, "https://a.test/"+blossom.Hash{}.String()+".png"))
	}
	set := nostrtest.Raw(nostrtest.Event(t, "bob", opts...))
	_, cfg := newHTTPRelay(t, cannedResponse{200, "[" + string(set) + "]"})
	return connect(t, cfg)
}

func TestAddEmoji_SaysWhyItRefuses(t *testing.T) {
	for refusal, tt := range map[string]struct {
		name  string
		image blossom.Descriptor
	}{
		"invalid emoji name":     {strings.Repeat("a", 65), blossom.Descriptor{Type: "image/png"}},
		"must be a PNG":          {"mine", blossom.Descriptor{Type: "image/svg+xml"}},
		"must not exceed":        {"mine", blossom.Descriptor{Type: "image/png", Size: maxEmojiBytes + 1}},
		"someone else has added": {"bobs", blossom.Descriptor{Type: "image/png", Size: maxEmojiBytes}},
	} {
		t.Run(refusal, func(t *testing.T) {
			_, err := serveEmoji(t, "bobs").AddEmoji(t.Context(), tt.name, tt.image)
			require.ErrorContains(t, err, refusal)
		})
	}
}

func TestCustomEmoji_OmitsStandardNames(t *testing.T) {
	all, err := serveEmoji(t, "tada", "bobs").CustomEmoji(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 1)
	require.Equal(t, "bobs", all[0].Name)
}

func TestTagEmoji_LimitsTheTags(t *testing.T) {
	const limit = 50
	var names []string
	for i := range limit + 1 {
		names = append(names, "bee"+strconv.Itoa(i))
	}
	event := &nostr.Event{Content: ":" + strings.Join(names, ": :") + ":"}
	require.NoError(t, serveEmoji(t, names...).TagEmoji(t.Context(), event))
	require.Len(t, event.Tags, limit)
}
