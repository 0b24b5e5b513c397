package fulltext

import (
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

func TestKinds(t *testing.T) {
	t.Parallel()
	require.Equal(t, []nostr.Kind{0, 1, 9, 11, 1063, 1111, 1618, 1621, 30023, 40002, 40008, 40100, 45001, 45003}, Kinds())
	for _, k := range []nostr.Kind{4, 1059, 21059, 7, 1984} {
		require.False(t, IsIndexed(k), k)
	}
	require.True(t, IsIndexed(9))
}

// A character that Unicode has not assigned yet is a separator, so a new version of Go can change the tokenizer.
func TestTokenize_UsesTheUnicodeOfStoredDocuments(t *testing.T) {
	t.Parallel()
	for _, version := range []string{unicode.Version, norm.Version, cases.UnicodeVersion} {
		require.Equal(t, "17.0.0", version, "add a migration like 00750_unicode_17.sql, and then update this test")
	}
	const tiredFace = "\U0001FAE9" // from Unicode 16
	require.False(t, matches(Parse("so "+tiredFace+" tired", false), "so tired"))
	require.True(t, matches(Parse("so "+tiredFace+" tired", false), "so "+tiredFace+" tired"))
}

func TestText(t *testing.T) {
	t.Parallel()
	require.Equal(t, "Zoë\nfirst\nsecond", Text(&nostr.Event{
		Content: `{"name":"Zo\u00eb","about":"first\nsecond","picture":"https://x.example","website":7}`,
	}))
	require.Equal(t, "look\nQ3 plan.pdf", Text(&nostr.Event{
		Kind: 9, Content: "look", Tags: nostr.Tags{{"imeta", "m application/pdf", "filename Q3 plan.pdf"}},
	}))
	require.Equal(t, "Bees\nTheir dance\nhive", Text(&nostr.Event{
		Kind: 30023, Content: "hive", Tags: nostr.Tags{{"summary", "Their dance"}, {"title", "Bees"}, {"title", "not this"}},
	}))
	long := Text(&nostr.Event{Kind: 9, Content: "x" + strings.Repeat("é", MaxBytes)})
	require.Len(t, long, MaxBytes-1)
	require.True(t, utf8.ValidString(long))
}

// matches evaluates q as the SQL in package plan does.
func matches(q *Query, text string) bool {
	doc := Document(&nostr.Event{Kind: nostr.KindChat, Content: text})
	has := func(p Phrase) bool { return strings.Contains(doc, p.String()) }
	return slices.ContainsFunc(q.Alternatives, func(a Alternative) bool {
		return !slices.ContainsFunc(a.Excluded, has) && !slices.ContainsFunc(a.Required, func(p Phrase) bool {
			return !has(p)
		})
	})
}

func TestParse_Matching(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ text, hits, misses string }{
		{"le Café re\u0301sume\u0301", "cafe|CAFÉ|résumé|caf*|cafes", `caf|"cafes"`},
		{"Straße Łódź İstanbul ΟΔΌΣ ｆｕｌｌ ﬁle co\u00adop", "strasse|lodz|istanbul|οδος|full|file|coop", "co"},
		{"明天下午开会，请重启nginx服务", "开会|会|天下午|nginx|启nginx服", "会开|明下|会请"},
		{"ｻｰﾊﾞｰを再起動 학교에서 ประชุมพรุ่งนี้", "サーバー|再起動|학교|พรุ่งนี้", "サーハー|하"},
		{"مُحَمَّد שָׁלוֹם किताब", "محمد|שלום|किताब", "कताब"},
		{"see https://example.com/a?x=1 at 10:30", "https://example.com/a|example.com|10:30|has:link", "com.example|30:10"},
		{"`std::vector` in src/app/main.go", "std::vector|vector|main.go|has:code main", "std::map|has:link main|has"},
		{"parseHTTPRequest max_retry", "parsehttprequest|http|parse request|retry|max_retry", `quest|"retry parse"`},
		{"C++ 🎉👍🏽", "c++|c|🎉|👍", "c#|👎"},
		{"rm -rf build --force", "rm -rf|-rf|--force|rf", "build -rf"},
		{"bees make wax", `wax bees|"make wax"|“bees make”|ants OR bees|bees -"bees wax"`, `"bees wax"|bees -wax|-ants|or`},
		{"note:this has:wings a\x00b", "note:this|has:wings|wings language:en|b", "note:that|before:lunch|nsfw:true"},
	} {
		for query := range strings.SplitSeq(tt.hits, "|") {
			require.True(t, matches(Parse(query, false), tt.text), "%q must find %q", query, tt.text)
		}
		for query := range strings.SplitSeq(tt.misses, "|") {
			require.False(t, matches(Parse(query, false), tt.text), "%q must not find %q", query, tt.text)
		}
	}
}

func TestParse_FindsKeyboardVariants(t *testing.T) {
	t.Parallel()
	for _, pair := range [][2]string{
		{"1403", "۱۴۰۳"},
		{"2024", "٢٠٢٤"},
		{"v19", "v१९"},
		{"об'єкт", "об\u02bcєкт"},
		{"o’zbek", "o\u02bbzbek"},
		{"\u0643تاب عل\u064a", "\u06a9تاب عل\u06cc"},
	} {
		t.Run(pair[0], func(t *testing.T) {
			require.True(t, matches(Parse(pair[0], false), pair[1]))
			require.True(t, matches(Parse(pair[1], false), pair[0]))
			require.Equal(t, NameKey(pair[0]), NameKey(pair[1]))
		})
	}
}

func TestParse_AcceptsNationalQuotationMarks(t *testing.T) {
	t.Parallel()
	for _, query := range []string{"”a b”", "«a b»", "»a b«", "« a b »", "„a b“", "「a b」", "＂a b＂"} {
		t.Run(query, func(t *testing.T) {
			require.True(t, matches(Parse(query, false), "a b"))
			require.False(t, matches(Parse(query, false), "b a"))
		})
	}
}

func TestParse_AcceptsOperatorsAsTyped(t *testing.T) {
	t.Parallel()
	for typed, plain := range map[string]string{
		"in: general word":       "in:general word",
		"from: «Kim Doe» word":   `from:"Kim Doe" word`,
		"word after: 2026-03-01": "word after:2026-03-01",
		"in：general word":        "in:general word",
		"before: lunch today":    "before lunch today",
	} {
		t.Run(typed, func(t *testing.T) {
			got := Parse(typed, false)
			want := Parse(plain, false)
			require.Equal(t, []any{want.In, want.From, want.Since}, []any{got.In, got.From, got.Since})
			require.Equal(t, want.Alternatives, got.Alternatives)
		})
	}
}

func TestSnippet(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ query, text, want string }{
		{"cafe -tea", "Le Café, <b>CAFE\u0301</b> tea", "Le [Café], <b>[CAFE\u0301]</b> tea"},
		{"下午", "明天下午开会", "明天[下午]开会"},
		{"main.go user dep*", "deploy main.go: getUserName in main", "[deploy] [main.go]: get[User]Name in main"},
		{"from:me", "no words", "no words"},
		{
			"x", strings.Repeat("abcd ", 50) + "x  " + strings.Repeat("é", 200),
			"…" + strings.Repeat("abcd ", 12) + "[x]  " + strings.Repeat("é", 88) + "…",
		},
	} {
		var got strings.Builder
		for _, f := range Parse(tt.query, false).Snippet(tt.text) {
			if f.Match {
				f.Text = "[" + f.Text + "]"
			}
			got.WriteString(f.Text)
		}
		require.Equal(t, tt.want, got.String())
	}
}

// Any text that has tokens and no operators must find and highlight itself.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{`-"a" or`, "a\u0301B 开会*", `"-x"-y`, "getURL‼ ㍿"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		q := Parse(text, false)
		if !utf8.ValidString(text) || strings.Contains(text, ":") || len(tokenize(text)) == 0 || len(text) > 256 {
			return
		}
		require.True(t, matches(q, "before "+text+" after"))
		require.False(t, strings.ContainsAny(q.literal.String(), "'\\%_|!\x00"))
		snippet := q.Snippet(text)
		require.True(t, slices.ContainsFunc(snippet, func(f Fragment) bool { return f.Match }))
		require.False(t, slices.ContainsFunc(snippet, func(f Fragment) bool { return !utf8.ValidString(f.Text) }))
	})
}

func TestParse_APluralFindsItsSingular(t *testing.T) {
	t.Parallel()
	const text = "a new bug in the query patch cache"
	for query, want := range map[string]bool{
		"bugs": true, "Queries patches": true, "caches": true, "bug -bugs": true,
		`"bugs"`: false, "bugs*": false, "news": false, "bugs -cache": false, "bugs tests": false,
	} {
		require.Equal(t, want, matches(Parse(query, false), text), query)
	}
}
