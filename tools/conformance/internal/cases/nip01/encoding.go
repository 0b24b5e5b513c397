package nip01

import (
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// texts lists strings that a relay must preserve in both content and tags.
var texts = []struct {
	id, title, text string
	required        bool
}{
	{"nip01-escapes", "the escapes of NIP-01", "line\nquote\"backslash\\return\rtab\tbackspace\bfeed\f", true},
	{"slashes", "unescaped slashes and markup", "</script> a/b & <c> 'd'", true},
	{"unicode", "text in many scripts", "é ñ ß Ω Ж א ع 漢字 한글 \u0e01\u0e33 e\u0301", true},
	{"astral", "non-BMP characters", "😀 👩‍👩‍👧‍👦 𝒳 🏴󠁧󠁢󠁷󠁬󠁳󠁿", true},
	{
		"separators", "line and paragraph separators, a byte order mark and DEL",
		"\u2028\u2029\ufeff\u007f\u0085\u200b\u202e", true,
	},
	{
		"non-characters", "Unicode noncharacters",
		"\ufdd0\ufdd1\ufffe\uffff\U0001fffe\U0010fffe\U0010ffff\ufffd", true,
	},
	{"control-characters", "control characters that NIP-01 does not list", controlChars(), false},
	{"nul", "the character NUL", "a\x00b", false},
	{"long", "a line of 10,000 characters", strings.Repeat("0123456789", 1000), true},
}

// controlChars returns the control characters other than NUL that have no NIP-01 escape.
func controlChars() string {
	var b strings.Builder
	for c := rune(1); c < 0x20; c++ {
		if !strings.ContainsRune("\n\r\t\b\f", c) {
			b.WriteRune(c)
		}
	}
	return b.String()
}

// encodings lists equivalent JSON encodings of one event.
var encodings = []struct {
	id, title string
	encode    func(e *nostr.Event) string
}{
	{"spaces", "whitespace between the tokens", func(e *nostr.Event) string {
		return fmt.Sprintf(" { \"id\" : %q , \n\t\"pubkey\":%q,\r\n\"created_at\": %d ,\"kind\" :%d,\"tags\" : [ "+
			"[ \"t\" , \"a/b\" ] ] , \"content\" : \"A/😀\" ,\"sig\":%q } ",
			e.ID, e.PubKey, e.CreatedAt, e.Kind, e.Sig)
	}},
	{"order", "keys in another order", func(e *nostr.Event) string {
		return fmt.Sprintf(`{"sig":%q,"content":"A/😀","tags":[["t","a/b"]],"kind":%d,"created_at":%d,"pubkey":%q,"id":%q}`,
			e.Sig, e.Kind, e.CreatedAt, e.PubKey, e.ID)
	}},
	{"escapes", `unnecessary \/ and \u escapes`, func(e *nostr.Event) string {
		return fmt.Sprintf(`{"id":%q,"pubkey":%q,"created_at":%d,"kind":%d,`+
			`"tags":[["\u0074","a\/b"]],"content":"\u0041\/\ud83d\ude00","sig":%q}`,
			e.ID, e.PubKey, e.CreatedAt, e.Kind, e.Sig)
	}},
	{"escaped-keys", `keys written with \u escapes`, func(e *nostr.Event) string {
		return fmt.Sprintf(`{"\u0069d":%q,"pubkey":%q,"created_at":%d,"kind":%d,`+
			`"tags":[["t","a/b"]],"cont\u0065nt":"A/😀","sig":%q}`,
			e.ID, e.PubKey, e.CreatedAt, e.Kind, e.Sig)
	}},
}

func encodingCases() []suite.Case {
	var list []suite.Case
	for _, c := range texts {
		list = append(list, suite.Case{
			ID: "json/" + c.id, Required: c.required,
			Title: "content and tags preserve " + c.title,
			Run: func(t *suite.T) {
				alice := t.User()
				e := alice.Note(c.text, nostr.Tag{"t", c.text})
				alice.MustPublish(e)
				t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
			},
		}, suite.Case{
			// Relays may index only a prefix of a long tag value.
			ID: "json/" + c.id + "-tag", Title: "a tag filter matches " + c.title, Required: c.required && len(c.text) < 1000,
			Run: func(t *suite.T) {
				alice := t.User()
				e := alice.Note("found by its tag", nostr.Tag{"t", c.text})
				alice.MustPublish(e)
				f := suite.ByTag("t", c.text)
				f.Authors = []string{alice.Hex}
				t.CheckOrdered("the event", []*nostr.Event{e}, alice.Query(f))
				f = suite.ByTag("t", c.text+"x")
				f.Authors = []string{alice.Hex}
				t.CheckOrdered("no match for a longer value", nil, alice.Query(f))
			},
		})
	}
	for _, c := range encodings {
		list = append(list, suite.Case{
			ID: "json/encoding-" + c.id, Required: true,
			Title: "an event is accepted with " + c.title,
			Run: func(t *suite.T) {
				alice := t.User()
				e := alice.Note("A/😀", nostr.Tag{"t", "a/b"})
				v := alice.PublishRaw(e.ID, []byte(c.encode(e)))
				t.Check(v.OK, "OK true", "%s", v)
				t.CheckUnchanged(e, alice.Query(suite.ByID(e)))
			},
		})
	}
	return list
}
