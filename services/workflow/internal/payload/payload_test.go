package payload

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

var conversions = []struct{ name, event, body, want string }{
	{name: "encoded form", body: "a=%zz&payload=" + url.QueryEscape(`{"text":"1+1 & 100%"}`), want: "1+1 & 100%"},
	{name: "unencoded form", body: `payload={"text":"1+1 & 100%; ok"}`, want: "1+1 & 100%; ok"},
	{
		name: "line break in a form", body: "payload={\"text\": \"PROBLEM\ndisk is full & 100%\"}",
		want: "PROBLEM\ndisk is full & 100%",
	},
	{name: "partly encoded form", body: `a=1&payload={"text":"a%26+b;+100%"}&c=2`, want: "a& b; 100%"},
	{name: "control characters", body: "{\"text\":\"a\r\n`b\tc`\"}", want: "a\n`b\tc`"},
	{name: "unknown escapes", body: `{"text":"it\'s in C:\Windows\users"}`, want: `it's in C:\Windows\users`},
	{name: "single quotes", body: `{'text': 'say "a,]" or \'b:\''}`, want: `say "a,]" or 'b:'`},
	{name: "bare keys and last commas", body: `{text: "a", blocks: [{},], mrkdwn: true, }`, want: "a"},
	{name: "list in a string", body: `{"attachments":"[{\"text\":\"a\"}]"}`, want: "> a"},
	{
		name: "backticks in a label",
		body: `{"status":"firing","alerts":[{"labels":{"command":"echo  ` + "`date`" + `"}}]}`,
		want: "**FIRING** `` command=echo  `date` ``",
	},
	{name: "byte order mark", body: "\uFEFF{\"text\":12}\n", want: "12"},
	{name: "mrkdwn off", body: `{"text":"*a* snake_case _b_","mrkdwn":false}`, want: `\*a\* snake_case \_b\_`},
	{
		name: "attachment without top-level text",
		body: `{"attachments":[{"title":"Disk full","title_link":"http://a.test","text":"*90%*","fallback":"unused",
			"fields":[{"title":"Hosts","value":3}],"actions":[{"type":"button","text":"Fix","url":"http://b.test"}]},
			{"fallback":"only a fallback","footer":"CI"}]}`,
		want: "> **[Disk full](http://a.test)**\n> **90%**\n> **Hosts**: 3\n> [Fix](http://b.test)\n\n" +
			"> only a fallback\n> CI",
	},
	{
		name: "blocks replace the text",
		body: `{"text":"unused","blocks":[{"type":"header","text":{"type":"plain_text","text":"Release *2*"}},
			{"type":"section","text":{"type":"mrkdwn","text":"*Done*"},"fields":[{"type":"mrkdwn","text":"a"}]},
			{"type":"divider"},{"type":"input"},
			{"type":"actions","elements":[{"type":"button","text":{"text":"Open"},"url":"https://a.test"},{"type":"button"}]},
			{"type":"table","rows":[[{"type":"raw_text","text":"a|b"}],[{"type":"raw_text","text":"c"}]]}]}`,
		want: "**Release \\*2\\***\n\n**Done**\na\n\n---\n\n[Open](https://a.test)\n\n| a\\|b |\n| --- |\n| c |",
	},
	{name: "unknown blocks", body: `{"text":"fallback","blocks":[{"type":"future"},7]}`, want: "fallback"},
	{
		name: "rich text",
		body: `{"blocks":[{"type":"rich_text","elements":[{"type":"rich_text_section","elements":[
			{"type":"text","text":"Hi ","style":{"bold":true}},{"type":"user","user_id":"U1"},{"type":"emoji","name":"tada"}]},
			{"type":"rich_text_list","style":"ordered",
				"elements":[{"elements":[{"type":"link","url":"http://a.test","text":"a"}]}]},
			{"type":"rich_text_preformatted","elements":[{"type":"text","text":"*x*"}]}]}]}`,
		want: "**Hi** @U1🎉\n\n1. [a](http://a.test)\n\n```\n*x*\n```",
	},
	{
		name: "Alertmanager group",
		body: `{"version":"4","status":"firing","groupKey":"g","truncatedAlerts":3,"alerts":[
			{"status":"resolved","labels":{"alertname":"Slow","job":"api","pod":"b"},"annotations":{"summary":"p99 is high"}},
			{"status":"firing","labels":{"alertname":"Slow","job":"api","pod":"a"},"generatorURL":"http://prom.test",
				"annotations":{"summary":"p99 is high","description":"2 s\non a"}}]}`,
		want: "**FIRING: Slow** (5 alerts) `job=api`\np99 is high\n- `pod=a` 2 s on a [source](http://prom.test)\n" +
			"- **resolved** `pod=b`\n- and 3 more",
	},
	{
		name: "Grafana alert",
		body: `{"orgId":1,"status":"resolved","title":"t","message":"m","alerts":[{"status":"resolved","values":{"B":44.5},
			"labels":{"alertname":"Memory","__alert_rule_uid__":"x"},"annotations":{"runbook_url":"https://r.test"},
			"dashboardURL":"","silenceURL":"https://g.test"}]}`,
		want: "**RESOLVED: Memory**\n[runbook](https://r.test)\n`B=44.5` · [silence](https://g.test)",
	},
	{
		name: "push", event: "push",
		body: `{"ref":"refs/heads/main","forced":true,"repository":{"full_name":"a/b"},"sender":{"login":"kim"},
			"commits":[{"id":"0123456789","url":"https://c.test","message":"Fix *it*\n\nWhy"}]}`,
		want: "a/b: **kim** force-pushed 1 commit to `main`\n- [0123456](https://c.test) Fix \\*it\\*",
	},
	{
		name: "merge", event: "pull_request",
		body: `{"action":"closed","sender":{"login":"kim"},
			"pull_request":{"number":7,"merged":true,"title":"a](http://evil.test)","html_url":"https://p.test"}}`,
		want: `**kim** merged pull request [#7 a\](http://evil.test)](https://p.test)`,
	},
	{
		name: "comment", event: "issue_comment",
		body: `{"action":"created","issue":{"number":7,"title":"T","pull_request":{}},"comment":{"body":"a\r\nb\rc"}}`,
		want: "commented on pull request #7 T\n> a\n> b\n> c",
	},
	{
		name: "other event", event: "workflow_run",
		body: `{"action":"completed","sender":{"login":"kim"},
			"workflow_run":{"name":"CI","head_branch":"main","conclusion":"failure"}}`,
		want: "**kim** · workflow run CI `main` **failure**",
	},
}

func TestParse_ConvertsEachFormat(t *testing.T) {
	for _, tt := range conversions {
		m, err := Parse(Request{Body: []byte(tt.body), GitHubEvent: tt.event})
		require.NoError(t, err, tt.name)
		require.Equal(t, tt.want, m.Text, tt.name)
	}
}

func TestParse_TakesPlainTextAsItIs(t *testing.T) {
	for body, want := range map[string]string{
		"[CRIT] *disk* @oncall\n": `[CRIT] \*disk\* @oncall`,
		"payload=too large":       "payload=too large",
	} {
		m, err := Parse(Request{Body: []byte(body), ContentType: "text/plain; charset=utf-8"})
		require.NoError(t, err)
		require.Equal(t, want, m.Text)
		require.False(t, m.MayMention)
	}
	for _, body := range []string{` {"text":"*a*"}`, `payload={"text":"*a*"}`, `payload=%7B"text":"*a*"%7D`} {
		m, err := Parse(Request{Body: []byte(body), ContentType: "text/plain"})
		require.NoError(t, err)
		require.Equal(t, "**a**", m.Text)
	}
}

func TestParse_ExplainsBadInput(t *testing.T) {
	for body, want := range map[string]string{
		"":                                 "empty",
		"hello":                            `field "payload"`,
		"payload=nonsense":                 "malformed",
		`{"text":"a"`:                      "malformed",
		`{"text":"a"}}`:                    "followed by",
		`[{"text":"a"}]`:                   "must be an object",
		`{"text":" "}`:                     "nothing to post",
		`{"text":{"a":1}}`:                 "nothing to post",
		`{"text":"a","blocks":"{}"}`:       `"blocks" must be a list`,
		`{"status":"firing","alerts":[]}`:  "at least one alert",
		`{"status":"fine","alerts":[{}]}`:  `"status" must be`,
		`{"attachments":[{"color":"no"}]}`: "nothing to post",
	} {
		_, err := Parse(Request{Body: []byte(body)})
		require.ErrorContains(t, err, want, body)
	}
}

func TestParse_KeepsIssueAndItsCommentsInOneThread(t *testing.T) {
	thread := func(event, body string) string {
		m, err := Parse(Request{Body: []byte(body), GitHubEvent: event})
		require.NoError(t, err)
		return m.Thread
	}
	opened := thread("pull_request", `{"repository":{"id":1},"pull_request":{"number":7}}`)
	require.Equal(t, opened, thread("issue_comment", `{"repository":{"id":1},"issue":{"number":7}}`))
	require.NotEqual(t, opened, thread("issues", `{"repository":{"id":2},"issue":{"number":7}}`))
	require.Empty(t, thread("push", `{"repository":{"id":1}}`))
}

func TestParse_IdentifiesAlertsOnlyByWhatTheRequestStates(t *testing.T) {
	occurrence := func(last string) string {
		listed := strings.Repeat(`{"status":"firing","startsAt":"1"},`, maxListedAlerts)
		m, err := Parse(Request{Body: []byte(`{"status":"firing","alerts":[` + listed + last + `]}`)})
		require.NoError(t, err)
		return m.Occurrence
	}
	require.Empty(t, occurrence(`{"status":"firing"}`))
	require.NotEqual(t,
		occurrence(`{"status":"firing","startsAt":"1"}`), occurrence(`{"status":"resolved","startsAt":"1"}`))
}

func FuzzRepairJSON(f *testing.F) {
	for _, tt := range conversions {
		f.Add([]byte(tt.body))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if repaired := repairJSON(text); json.Valid(text) {
			require.Equal(t, string(text), string(repaired))
		}
	})
}

func FuzzParse(f *testing.F) {
	for _, tt := range conversions {
		f.Add(tt.body, tt.event)
	}
	f.Add(`{"text":"`+strings.Repeat("é", MaxTextSize)+`"}`, "")
	f.Fuzz(func(t *testing.T, body, event string) {
		if m, err := Parse(Request{Body: []byte(body), GitHubEvent: event}); err == nil {
			require.NotEmpty(t, m.Text)
			require.LessOrEqual(t, len(m.Text), MaxTextSize)
			require.True(t, utf8.ValidString(m.Text))
		}
	})
}

func TestParse_DecodesOtherEncodings(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ body, contentType, want string }{
		{"{\"text\":\"Gr\xf6\xdfe\"}", "application/json; charset=ISO-8859-1", "Größe"},
		{"payload={\"text\":\"\xe4\xe0\"}", "application/x-www-form-urlencoded; charset=cp1251", "да"},
		{"payload=%7B%22text%22:%22%E4%E0%22%7D", "application/x-www-form-urlencoded; charset=cp1251", "да"},
		{"\xff\xfe" + strings.Join(strings.Split(`{"text":"a"}`, ""), "\x00") + "\x00", "", "a"},
	} {
		m, err := Parse(Request{Body: []byte(tt.body), ContentType: tt.contentType})
		require.NoError(t, err)
		require.Equal(t, tt.want, m.Text)
	}
}

func TestParse_RefusesAnUndeclaredEncoding(t *testing.T) {
	t.Parallel()
	for _, body := range []string{"{\"text\":\"\xce\xf8\xe8\xe1\xea\xe0\"}", "payload=%7B%22text%22:%22b%B3%B9d%22%7D"} {
		for _, contentType := range []string{"", "application/json; charset=utf-8"} {
			_, err := Parse(Request{Body: []byte(body), ContentType: contentType})
			require.ErrorContains(t, err, "send UTF-8, or name its charset", body)
		}
	}
}

func TestDecodeJSON_KeepsAWindowsPath(t *testing.T) {
	t.Parallel()
	for literal, want := range map[string]string{
		`"D:\Jobs\temp\nightly\run.bat"`: `D:\Jobs\temp\nightly\run.bat`,
		`"\\nas\Share\backup"`:           `\\nas\Share\backup`,
		`"no \"D:\users\ben\" here"`:     `no "D:\users\ben" here`,
		`'it\'s D:\Jobs\new\\'`:          `it's D:\Jobs\new\`,
		`"it\'s\nD:\\Jobs"`:              "it's\nD:\\Jobs",
	} {
		v, err := decodeJSON([]byte(`{"path":` + literal + `,"other":"a\nb"}`))
		require.NoError(t, err, literal)
		require.Equal(t, []string{want, "a\nb"}, []string{v.Text("path"), v.Text("other")})
	}
}

func TestParse_ListsTenCommits(t *testing.T) {
	body := `{"sender":{"login":"kim"},"commits":[` + strings.Repeat(`{"message":"listed"},`, maxListedCommits) + `{}]}`
	m, err := Parse(Request{Body: []byte(body), GitHubEvent: "push"})
	require.NoError(t, err)
	require.Equal(t, maxListedCommits, strings.Count(m.Text, "listed"))
	require.Contains(t, m.Text, "- and 1 more")
}
