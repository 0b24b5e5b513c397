package workflow_test

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpguts"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/model/workflow"
)

func render(d *workflow.Definition, text string) (workflow.Args, error) {
	return d.Steps[1].Render(workflow.NewScope(&workflow.Trigger{Text: text, Channel: "ops"}, nil))
}

func TestRender_Templates(t *testing.T) {
	for _, tc := range []struct{ template, text, want string }{
		{"<{{ trigger.text }}>", "{{trigger.channel_id}}", "<{{trigger.channel_id}}>"},
		{"{{trigger.text | truncate(2)}}", "äöü", "äö"},
		{"{{trigger.text|json}}", `"`, `"\""`},
		{"{{trigger.missing}} {{other}} {{", "", "{{trigger.missing}} {{other}} {{"},
	} {
		args, err := render(mustParse(t, withStep("action: send_message, text: '"+tc.template+"'")), tc.text)
		require.NoError(t, err)
		require.Equal(t, tc.want, args.Text)
	}
}

func TestRender_RejectsUnsafeValues(t *testing.T) {
	for _, tc := range []struct{ step, text, want string }{
		{"action: send_message, text: '{{trigger.text}}'", strings.Repeat("x", 1<<17), "use the truncate filter"},
		{"action: send_message, text: x, channel: '{{trigger.text}}'", "other", "only to its own channel"},
		{"action: request_approval, message: x, from: '{{trigger.text}}'", "", "the approver must be"},
		{"action: call_webhook, url: 'https://a.test/b/{{trigger.text}}/c'", "..", "must not contain"},
		{"action: call_webhook, url: '{{trigger.text}}'", "file:///x", "http or https"},
	} {
		_, err := render(mustParse(t, withStep(tc.step)), tc.text)
		require.ErrorContains(t, err, tc.want)
	}
}

func TestRender_ValuesCannotChangeRequestStructure(t *testing.T) {
	expand := strings.NewReplacer("$", "{{trigger.text}}").Replace
	asJSON := mustParse(t, withStep(expand(`action: call_webhook, url: 'https://a.test/$?q=$', headers: {X: '$'},
  body: '{"in": "\"$", "slash": "\$", "filtered": {{trigger.text|json}}, "bare": $}'`)))
	asForm := mustParse(t, withStep(expand(`action: call_webhook, url: 'https://a.test', body: 'q=$',
  headers: {content-type: application/x-www-form-urlencoded}`)))
	fragments := []string{`"`, `\`, `, "x": `, "{}", "[1]", "\r\nY: z", "\x00", "&a=b", "#", "/", "%", "+ ", "é"}
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOf(rapid.SampledFrom(fragments)).Draw(t, "text"), "")
		args, err := render(asJSON, text)
		require.NoError(t, err)
		var body map[string]string
		require.NoError(t, json.Unmarshal([]byte(args.Request.Body), &body))
		require.Equal(t, map[string]string{"in": `"` + text, "slash": `\` + text, "filtered": text, "bare": text}, body)
		require.True(t, httpguts.ValidHeaderFieldValue(args.Request.Header.Get("X")))
		u, err := url.Parse(args.Request.URL)
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(u.EscapedPath(), "/"))
		require.Equal(t, url.Values{"q": {text}}, u.Query())

		args, err = render(asForm, text)
		require.NoError(t, err)
		require.Equal(t, u.RawQuery, args.Request.Body)
	})
}
