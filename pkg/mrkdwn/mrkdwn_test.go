package mrkdwn

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestText_ConvertsOutsideCode(t *testing.T) {
	for input, want := range map[string]string{
		"*a* *b* _c_ ~d~":                                 "**a** **b** _c_ ~~d~~",
		"**kept** 2*3*4 a * b * c":                        "**kept** 2*3*4 a * b * c",
		"*<https://a.test/x_(y)|build [7]>*":              `**[build \[7\]](https://a.test/x_%28y%29)**`,
		"<https://a.test?a=1&amp;b=2>":                    "[https://a.test?a=1&b=2](https://a.test?a=1&b=2)",
		"https://a.test/~a/~b~/:x:":                       "https://a.test/~a/~b~/:x:",
		"<javascript:alert(1)|x>":                         "<javascript:alert(1)|x>",
		"<@U1> <#C1|ops> <!here> <!team^S|@db>":           "@U1 #ops @here @db",
		"<!date^1^{date}|May 1>":                          "May 1",
		"a &lt; b &amp;&amp; &amp;lt;":                    "a < b && &lt;",
		"`*a* &lt;@U1&gt; :x:`":                           "`*a* <@U1> :x:`",
		"log:```*a*\nb```done":                            "log:\n```\n*a*\nb\n```\ndone",
		":fire: at 10:30:00 :unknown:":                    "🔥 at 10:30:00 :unknown:",
		"# 1 failed\n---":                                 "\\# 1 failed\n\\---",
		"&gt; quoted\nnot quoted":                         "> quoted\n\nnot quoted",
		"`<http://a.test|a.test> <T>` `<https://b.test>`": "`a.test <T>` `https://b.test`",
		":+1::skin-tone-2:":                               "👍🏻",
		"a\x00`b`":                                        "a`b`",
	} {
		require.Equal(t, want, Converter{}.Text(input), input)
	}
}
