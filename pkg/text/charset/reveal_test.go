package charset_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/text/charset"
)

func TestReveal(t *testing.T) {
	for text, want := range map[string]string{
		"a\u202Eb\rc\x00":      "a⟨U+202E⟩b⟨U+000D⟩c⟨U+0000⟩",
		"'\U000E0100' \u3164":  "'⟨U+E0100⟩' ⟨U+3164⟩",
		"a\uFE0F\u200Db\u00AD": "a⟨U+FE0F⟩⟨U+200D⟩b⟨U+00AD⟩",
		"⚠\uFE0F\uFE0F\u200D⚠": "⚠\uFE0F⟨U+FE0F⟩⟨U+200D⟩⚠",
	} {
		require.Equal(t, want, charset.Reveal(text))
	}
	const ordinary = "é\t⚠\uFE0F 👩\u200D💻 ❤\uFE0F\u200D🔥\r\n"
	require.Equal(t, ordinary, charset.Reveal(ordinary))
	require.Equal(t, "a⟨U+000D⟩⟨U+000A⟩⟨U+0009⟩", charset.RevealName("a\r\n\t"))
}
