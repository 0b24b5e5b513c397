package mrkdwn

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/text/jsonvalue"
)

func convert(t *testing.T, message string) string {
	t.Helper()
	m, err := jsonvalue.Decode(json.NewDecoder(strings.NewReader(message)))
	require.NoError(t, err, message)
	return Converter{}.Message(m)
}

func textMessage(text string) string {
	quoted, _ := json.Marshal(text)
	return `{"text":` + string(quoted) + `}`
}

// richMessage returns a message with the given parts of a rich_text block.
func richMessage(parts string) string {
	return `{"blocks":[{"type":"rich_text","elements":[` + parts + `]}]}`
}

func checkTexts(t *testing.T, cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		require.Equal(t, want, convert(t, textMessage(text)), text)
	}
}

// checkJSON converts each key after putting it in place of the $ in template.
func checkJSON(t *testing.T, template string, cases map[string]string) {
	t.Helper()
	for part, want := range cases {
		require.Equal(t, want, convert(t, strings.Replace(template, "$", part, 1)), part)
	}
}

var inSection = richMessage(`{"type":"rich_text_section","elements":[$]}`)

func TestMessage_ToleratesSpacesAroundTheBarOfALink(t *testing.T) {
	checkTexts(t, map[string]string{
		"<https://a.test/x.log | pod.log>": "[pod.log](https://a.test/x.log)",
		"<https://a.test/x.log |pod.log >": "[pod.log](https://a.test/x.log)",
		"<@U1 | Ann> <#C1 | ops>":          "@Ann #ops",
		"<!subteam^S1 | @db> <!here |x>":   "@db @x",
	})
}

func TestConvert_ReadsMattermostsMarkdown(t *testing.T) {
	for text, want := range map[string]string{
		"# Up\n*a* **b** [c](https://a.test/:x:) :x:": "# Up\n*a* **b** [c](https://a.test/:x:) ❌",
		"<https://a.test|log> <https://b.test>":       "[log](https://a.test) <https://b.test>",
		"<!channel>, @all, @allen, a@all.test":        "@channel, @channel, @allen, a@all.test",
		"`:x: @all` and\n```\n<!here>\n```":           "`:x: @all` and\n```\n<!here>\n```",
	} {
		m, err := jsonvalue.Decode(json.NewDecoder(strings.NewReader(textMessage(text))))
		require.NoError(t, err)
		require.Equal(t, want, Converter{Notifies: true, Markdown: true}.Message(m), text)
	}
}

func TestConvert_ReportsWhatIsLost(t *testing.T) {
	const image = `{"type":"image","alt_text":"graph","slack_file":{"id":"F1"}}`
	for message, want := range map[string][2]bool{
		`{"text":"a","blocks":[{"type":"divider"}]}`:                           {false, false},
		textMessage(strings.Repeat("a", maxSourceBytes)):                       {false, false},
		textMessage(strings.Repeat("a", maxSourceBytes+1)):                     {true, false},
		`{"blocks":[{"fields":[` + strings.Repeat("1,", maxBlocks) + `1]}]}`:   {true, false},
		`{"text":"a","blocks":[{"type":"file","external_id":"x"}]}`:            {false, true},
		`{"blocks":[{"type":"section","text":"a","accessory":` + image + `}]}`: {false, true},
	} {
		m, err := jsonvalue.Decode(json.NewDecoder(strings.NewReader(message)))
		require.NoError(t, err)
		result := Converter{}.Convert(m)
		require.Equal(t, want, [2]bool{result.Cut, result.Dropped}, "%.80s", message)
	}
}

func TestConvert_TranslatesIDs(t *testing.T) {
	m, err := jsonvalue.Decode(json.NewDecoder(strings.NewReader(`{"blocks":[
		{"type":"section","text":"<@U1|old> <!subteam^S1|@old> <#C1|old> <@U2|bo>"},
		{"type":"image","alt_text":"graph","slack_file":{"id":"F1"}}]}`)))
	require.NoError(t, err)
	result := Converter{Notifies: true, Known: map[string]string{
		"U1": "79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798", "S1": "oncall", "C1": "ops",
		"F1": "https://a.test/1.png",
	}}.Convert(m)
	require.Equal(t, []string{"U1", "S1", "C1", "U2", "F1"}, result.IDs)
	require.Regexp(t, `^nostr:npub1\w+ @oncall #ops @bo\n\n\[graph\]\(https://a.test/1.png\)$`, result.Text())
	require.False(t, result.Dropped)
}

func TestMessage_ConvertsMrkdwn(t *testing.T) {
	checkTexts(t, map[string]string{
		"*a* *b* _c_ ~d~":                       "**a** **b** *c* ~~d~~",
		"*a _b_ c* _snake_case_":                "**a** ***b*** **c** *snake_case*",
		"**kept** 2*3*4 a * b __init__":         `**kept** 2\*3\*4 a \* b \_\_init\_\_`,
		"*a\nb*":                                "\\*a\nb\\*",
		"*<https://a.test/x_(y)|build [7]>*":    `**[build \[7\]](https://a.test/x_%28y%29)**`,
		"<https://a.test?a=1&amp;b=2>":          "https://a.test?a=1&b=2",
		"https://a.test/~a/~b~/:x:/c.":          "<https://a.test/~a/~b~/:x:/c>.",
		"<tel:555.0100123|call>":                "[call](tel:555.0100123)",
		"<javascript:alert(1)|x> <ssh://a|b>":   "x (javascript:alert(1)) b (ssh://a)",
		"<@U1> <#C1|ops> <!here> <!team^S|@db>": "@U1 #ops @here @db",
		"<!subteam^S01>":                        "@S01",
		"<!date^1^{date}^https://a.test|May 1>": "[May 1](https://a.test)",
		"<!date^86400^{date}>":                  "1970-01-02 00:00:00 UTC",
		"&gt; quoted\nnot quoted":               "> quoted\n\nnot quoted",
		"a\n&gt;&gt;&gt; b\n\nc":                "a\n\n> b\n>\n> c",
	})
}

func TestMessage_KeepsTextThatResemblesMarkdown(t *testing.T) {
	checkTexts(t, map[string]string{
		"# 1 failed\n---\n- a\n2. b":     "\\# 1 failed\n\\---\n\\- a\n2\\. b",
		"a &lt; b &amp;&amp; &amp;lt;":   `a < b && \&lt;`,
		`\\host\dir\*.txt`:               `\\\host\dir\\\*.txt`,
		"[FIRING] [a](b)\n[c]: d":        "[FIRING] [a\\](b)\n\\[c\\]: d",
		"<b> <!DOCTYPE html> <std::map>": `\<b> \<!DOCTYPE html> \<std::map>`,
		"trace:\n    at main":            "trace:\n\u00a0\u00a0\u00a0\u00a0at main",
		"a\x00`b`":                       "a`b`",
	})
}

func TestMessage_KeepsCode(t *testing.T) {
	checkTexts(t, map[string]string{
		"`*a*  &lt;@U1&gt; :x:`":                          "`*a*  <@U1> :x:`",
		"``echo `date` ``":                                "`` echo `date` ``",
		"log:```*a*\n\n\tb```done":                        "log:\n\n```\n*a*\n\n\tb\n```\n\ndone",
		"```echo `date````":                               "```\necho `date`\n```",
		"```<tel:555.0100123|555.0100123>```":             "```\n555.0100123\n```",
		"```<ftp://a.test> <mailto:a@b.cd|a@b.cd>```":     "```\nftp://a.test a@b.cd\n```",
		"`<http://a.test|a.test> <T>` `<https://b.test>`": "`a.test <T>` `https://b.test`",
		"`<@U1|ann> <!here> <#list> <!-- a -->`":          "`@ann @here <#list> <!-- a -->`",
		"&gt; ```a\nb```":                                 "> ```\n> a\n> b\n> ```",
	})
	checkJSON(t, inSection, map[string]string{
		`{"type":"text","text":"echo ` + "`date`" + `","style":{"code":true}}`: "`` echo `date` ``",
		`{"type":"text","text":" a  &amp; ","style":{"code":true}}`:            "`  a  &amp;  `",
		`{"type":"link","url":"http://a.test/_","style":{"code":true}}`:        "[`http://a.test/_`](http://a.test/_)",
	})
	checkJSON(t, richMessage(`{"type":"rich_text_preformatted","language":"md","elements":[$]}`), map[string]string{
		`{"type":"text","text":"\n` + "```" + `\n"}`:                             "````md\n\n```\n\n````",
		`{"type":"link","url":"ssh://a","text":"a"},{"type":"emoji","name":"x"}`: "```md\na❌\n```",
	})
}

func TestMessage_PlacesDelimitersWhereTheyWork(t *testing.T) {
	plain := func(text string) string { return `{"type":"text","text":"` + text + `"}` }
	in := func(style, text string) string {
		return `{"type":"text","text":"` + text + `","style":{"` + style + `":true}}`
	}
	for want, elements := range map[string][]string{
		"Issue: 12":          {plain("Issue"), in("bold", ":"), plain(" 12")},
		"**Issue:** 12":      {in("bold", "Issue"), in("bold", ": "), plain("12")},
		"**Note**:a":         {in("bold", "Note:"), plain("a")},
		"これは「**重要**」です":      {plain("これは"), in("bold", "「重要」"), plain("です")},
		"un*believ*able":     {plain("un"), in("italic", "believ"), plain("able")},
		"**a**\n\n**b**":     {in("bold", `a\n\nb`)},
		"**a&#98;**_&#99;d_": {in("bold", "ab"), in("italic", "cd")},
	} {
		require.Equal(t, want, convert(t, strings.Replace(inSection, "$", strings.Join(elements, ","), 1)))
	}
}

func TestMessage_ReadsEveryRichElement(t *testing.T) {
	checkJSON(t, `{"text":"<!subteam^S01|@oncall> <#C1|ops> <@U1|ann>",`+inSection[1:], map[string]string{
		`{"type":"usergroup","usergroup_id":"S01"},{"type":"text","text":" look"}`: "@oncall look",
		`{"type":"channel","channel_id":"C1"}`:                                     "#ops",
		`{"type":"user","user_id":"U1"}`:                                           "@ann",
		`{"type":"broadcast","range":"here"}`:                                      "@here",
		`{"type":"team","team_id":"T1"}`:                                           "@T1",
		`{"type":"emoji","name":"+1","unicode":"1f44d-1f3fd"}`:                     "👍🏽",
		`{"type":"emoji","name":"+1","skin_tone":4}`:                               "👍🏽",
		`{"type":"emoji","name":"partyparrot"}`:                                    ":partyparrot:",
		`{"type":"color","value":"#F405B3"}`:                                       "#F405B3",
		`{"type":"date","timestamp":60,"format":"{date}"}`:                         "1970-01-01 00:01:00 UTC",
		`{"type":"date","timestamp":60,"fallback":"May","url":"http://a.test"}`:    "[May](http://a.test)",
		`{"type":"message_mention","url":"http://a.test"}`:                         "http://a.test",
		`{"type":"canvas","label":"Plan","url":"http://a.test"}`:                   "[Plan](http://a.test)",
		`{"type":"link","text":"open","url":"zoommtg://a"}`:                        "open (zoommtg://a)",
	})
}

func TestMessage_KeepsNumbersAndNestingOfLists(t *testing.T) {
	list := func(fields, text string) string {
		return `{"type":"rich_text_list",` + fields + `,"elements":[{"elements":[{"type":"text","text":"` + text + `"}]}]}`
	}
	require.Equal(t, "1. a\n   - b\n     c\n2. d\n\n1) e\n\n> - f", convert(t, richMessage(strings.Join([]string{
		list(`"style":"ordered"`, "a"), list(`"indent":1`, `b\nc`), list(`"style":"ordered","offset":1`, "d"),
		list(`"style":"ordered"`, "e"), list(`"border":1`, "f"),
	}, ","))))
}

func TestMessage_ReadsEveryBlock(t *testing.T) {
	text := func(s string) string { return `{"type":"plain_text","text":"` + s + `"}` }
	option := func(s string) string { return `{"value":"` + s + `","text":` + text(s) + `}` }
	for _, tt := range [][2]string{
		{`"header","text":{"type":"plain_text","text":":x:","emoji":false}`, "**:x:**"},
		{`"alert","level":"error","text":` + text("Down"), "🔴 Down"},
		{`"card","title":` + text("T") + `,"subtitle":` + text("S") + `,"body":` + text("B"), "**T**\nS\nB"},
		{`"container","child_blocks":[{"type":"section","text":` + text("a") + `}]`, "a"},
		{`"plan","title":"P","tasks":[{"type":"task_card","title":"T","status":"complete"}]`, "**P**\n🟢 **T**"},
		{`"image","title":` + text("T") + `,"alt_text":"A","slack_file":{"url":"http://a"}`, "[T: A](http://a)"},
		{`"video","title":` + text("T") + `,"video_url":"http://a","description":` + text("D"), "[T](http://a)\nD"},
		{`"input","label":` + text("L") + `,"element":{"initial_option":` + option("a") + `}`, "L\na"},
		{
			`"checkboxes","options":[` + option("a") + "," + option("b") + `],"initial_options":[` + option("b") + `]`,
			"☐ a\n☑ b",
		},
		{`"actions","elements":[{"type":"button","text":` + text("Deny") + `},
			{"type":"overflow","options":[{"text":` + text("Logs") + `,"url":"http://a"}]}]`, "[Deny] · [Logs](http://a)"},
		{
			`"table","rows":[[` + text("a") + `],[` + text("b") + `,{"type":"raw_number","value":2}]]`,
			"| a |  |\n| --- | --- |\n| b | 2 |",
		},
		{
			`"data_visualization","title":"T","chart":{"series":[{"name":"S","data":[{"label":"a","value":1}]}]}`,
			"**T**\n\n- **S** a: 1",
		},
		{`"markdown","text":"# a\n[b](http://c)"`, "# a\n[b](http://c)"},
		{`"future","text":{"type":"mrkdwn","text":"*a*"}`, "**a**"},
		{`"table","rows":[]`, "fallback"},
	} {
		require.Equal(t, tt[1], convert(t, `{"text":"fallback","blocks":[{"type":`+tt[0]+`}]}`), tt[0])
	}
}

func TestMessage_ReadsEveryAttachmentField(t *testing.T) {
	checkJSON(t, `{"attachments":[{"text":"deploy shop",$}]}`, map[string]string{
		`"color":"danger"`:  "> 🔴 deploy shop",
		`"color":"warning"`: "> 🟡 deploy shop",
		`"color":"good"`:    "> 🟢 deploy shop",
		`"color":"#D63232"`: "> 🔴 deploy shop",
		`"color":"#E01E5A"`: "> 🔴 deploy shop",
		`"color":"#ff8800"`: "> 🟠 deploy shop",
		`"color":"daa038"`:  "> 🟡 deploy shop",
		`"color":"2eb886"`:  "> 🟢 deploy shop",
		`"color":"#00f"`:    "> 🔵 deploy shop",
		`"color":"#D0D0D0"`: "> deploy shop",

		`"pretext":"*P*","title":"<http://a|T> *"`:         "**P**\n\n> **[T](http://a) \\***\n> deploy shop",
		`"service_name":"S","author_name":"A &amp; B"`:     "> S · A & B\n> deploy shop",
		`"footer":"CI","ts":60`:                            "> deploy shop\n> CI · 1970-01-01 00:01:00 UTC",
		`"thumb_url":"http://a"`:                           "> deploy shop\n> [Thumbnail](http://a)",
		`"from_url":"http://a","files":[{"name":"a.txt"}]`: "> deploy shop\n> a.txt\n> [Source](http://a)",
		`"actions":[{"type":"button","text":"Roll back"}]`: "> deploy shop\n> [Roll back]",
	})
}

func TestMessage_ReplacesShortcodesOutsideWords(t *testing.T) {
	checkTexts(t, map[string]string{
		":fire: at 10:30:00 :unknown:": "🔥 at 10:30:00 :unknown:",
		"_:white_check_mark:_ ok:+1:":  "*✅* ok👍",
		"00:ab:cd:12 10:100:20":        "00:ab:cd:12 10:100:20",
		":+1::skin-tone-2:":            "👍🏻",
	})
}

func TestEmoji_FollowsSlacksTable(t *testing.T) {
	for name, want := range map[string]string{
		"woman-shrugging::skin-tone-3":      "\U0001F937\U0001F3FC\u200D\u2640\uFE0F",
		"v::skin-tone-6":                    "\u270C\U0001F3FF",
		"people_holding_hands::skin-tone-4": "\U0001F9D1\U0001F3FD\u200D\U0001F91D\u200D\U0001F9D1\U0001F3FD",
		"handshake::skin-tone-3-2":          "\U0001FAF1\U0001F3FC\u200D\U0001FAF2\U0001F3FB",
		"handshake::skin-tone-3-3":          "\U0001F91D\U0001F3FC",
		"flag-us":                           "🇺🇸",
		"pencil":                            "📝",
		"simple_smile":                      "🙂",
		"partyparrot":                       ":partyparrot:",
	} {
		require.Equal(t, want, Emoji(name), name)
	}
}

func TestPlainText_HasNoMarkup(t *testing.T) {
	require.Equal(t, "On call: @ann * runbook (https://a.test/r) a.test 🔥",
		Converter{}.PlainText("*On call:* <@U1|ann> * <https://a.test/r|runbook> <http://a.test|a.test> :fire:"))
}

func TestMessage_BoundsItsOutput(t *testing.T) {
	label := strings.Repeat("a", 100_000)
	for _, message := range []string{
		textMessage(strings.Repeat("*a* ", 1<<18)),
		`{"text":"<!subteam^S|` + label + `>",` +
			strings.Replace(inSection[1:], "$", strings.Repeat(`{"type":"usergroup","usergroup_id":"S"},`, 1000)+"{}", 1),
		strings.Replace(inSection, "$", `{"url":"http://`+label+`","text":"`+strings.Repeat(`a\n`, 1000)+`"}`, 1),
	} {
		require.Less(t, len(convert(t, message)), 2*maxSourceBytes)
	}
}

func FuzzMessage(f *testing.F) {
	f.Add("*a* <@U1|b> ```c``` `d` :+1::skin-tone-2:\n&gt; e", `{"type":"text","text":"a","style":{"bold":true}}`)
	f.Fuzz(func(t *testing.T, text, element string) {
		require.True(t, utf8.ValidString(convert(t, textMessage(text))))
		for _, message := range []string{element, richMessage(element), strings.Replace(inSection, "$", element, 1)} {
			if json.Valid([]byte(message)) {
				require.True(t, utf8.ValidString(convert(t, message)))
			}
		}
	})
}

func TestMessage_KeepsTheLinkOfAMessageMention(t *testing.T) {
	const want = "see [this](https://a.test/p1)"
	const see = `{"type":"text","text":"see "},`
	checkJSON(t, inSection, map[string]string{
		see + `{"Type":"message_mention","Raw":"{\"text\":\"this\",\"url\":\"https://a.test/p1\"}"}`: want,
	})
	checkJSON(t, `{"text":"see <https://a.test/p1|this>",`+inSection[1:], map[string]string{
		see + `{"type":"message_mention","channel_id":"C1","message_ts":"1.2"}`: want,
	})
}

func TestMessage_OmitsBlocksThatAreNestedTooDeeply(t *testing.T) {
	nested := func(depth int) string {
		return `{"blocks":[` + strings.Repeat(`{"type":"section","text":`, depth-1) + `{"type":"mrkdwn","text":"deep"}` +
			strings.Repeat(`}`, depth-1) + `]}`
	}
	require.Equal(t, "deep", convert(t, nested(maxDepth)))
	require.Empty(t, convert(t, nested(maxDepth+1)))
}

func TestMessage_WritesMentionsThatResolve(t *testing.T) {
	user := `{"type":"user","user_id":"Sam"}`
	rich := strings.Replace(inSection, "$", `{"type":"text","text":"cc"},`+user+`,{"type":"broadcast","range":"here"}`, 1)
	for message, want := range map[string]string{
		textMessage("<!subteam^ops><!subteam^db><@Sam><!here>"): "@ops @db @Sam @here",
		textMessage("cc<!channel>now, (<@Sam>)"):                "cc @channel now, (@Sam)",
		textMessage("<!subteam^on_call|@On-call team>"):         "@on_call",
		textMessage("<!subteam^S1|@oncall>"):                    "@oncall",
		textMessage("at<!date^0^{date}|noon>s"):                 "atnoons",
		rich:                                                    "cc @Sam @here",
	} {
		m, err := jsonvalue.Decode(json.NewDecoder(strings.NewReader(message)))
		require.NoError(t, err)
		require.Equal(t, want, Converter{Notifies: true}.Message(m))
	}
}
