package workflow_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
)

const samplePayload = `{"release": {"tag": "v2", "id": 12345678901234567890}, "author": {"name": "kim"},
"timestamp": "noon", "pull_request": {"user": {"login": "ada"}}, "labels": {"app.kubernetes.io/name": "api"},
"alerts": [{"status": "firing"}, {}, {"status": "resolved"}], "Message": "{\"AlarmName\": \"cpu\"}"}`

func sampleScope(t *testing.T) workflow.Scope {
	t.Helper()
	inputs, err := workflow.ParseInputs([]byte(samplePayload))
	require.NoError(t, err)
	return workflow.NewScope(&workflow.Trigger{Author: "signer", Timestamp: 7, Inputs: inputs},
		[]api.StepResult{{StepID: "a", Output: map[string]any{"body": `{"issue": {"number": 42}}`}}})
}

func TestRender_ReadsNestedFields(t *testing.T) {
	for name, want := range map[string]string{
		"trigger.release.tag":                   "v2",
		"trigger.release.id":                    "12345678901234567890",
		"trigger.pull_request.user.login":       "ada",
		"trigger.labels.app.kubernetes.io/name": "api",
		"trigger.alerts.0.status":               "firing",
		"trigger.alerts[2].status":              "resolved",
		"trigger.alerts.*.status":               "firing, resolved",
		"trigger.alerts.length":                 "3",
		"trigger.Message.AlarmName":             "cpu",
		"steps.a.output.body.issue.number":      "42",
		"inputs.timestamp":                      "noon",
		"inputs.author.name":                    "kim",
		"trigger.timestamp":                     "7",
		"trigger.author":                        "signer",
		"trigger.alerts.3.status":               "{{trigger.alerts.3.status}}",
		"trigger.release.tag.more":              "{{trigger.release.tag.more}}",
	} {
		t.Run(name, func(t *testing.T) {
			d := mustParse(t, withStep("action: send_message, text: '{{"+name+"}}'"))
			args, err := d.Steps[1].Render(sampleScope(t))
			require.NoError(t, err)
			require.Equal(t, want, args.Text)
		})
	}
}

func TestCondition_ReadsNestedFields(t *testing.T) {
	for _, expr := range []string{
		"trigger_pull_request_user_login == 'ada'",
		"trigger_alerts_0_status == 'firing' && int(trigger_alerts_length) == 3",
		"inputs_timestamp == 'noon'",
		"steps_a_output_body_issue_number == '42'",
	} {
		t.Run(expr, func(t *testing.T) {
			holds, err := mustParse(t, withCondition(expr)).Steps[1].If.Eval(sampleScope(t))
			require.NoError(t, err)
			require.True(t, holds)
		})
	}
}

func TestParse_RejectsVariablesThatAreNeverSet(t *testing.T) {
	for name, source := range map[string]string{
		"unknown step":   withStep("action: send_message, text: '{{steps.typo.output.body}}'"),
		"current step":   withStep("action: call_webhook, url: 'https://a.test/{{steps.b.status}}'"),
		"unknown output": withStep("action: send_message, text: '{{steps.a.output.approver}}'"),
		"in a condition": withCondition("steps_a_output_approved"),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := workflow.Parse(source)
			require.ErrorContains(t, err, "unknown variable")
		})
	}
}

func TestMatches_ComparesEmojiAsPeopleSeeThem(t *testing.T) {
	for _, tc := range []struct {
		trigger, reaction string
		want              bool
	}{
		{"\u2764", "\u2764\ufe0f", true},
		{"\u2764\ufe0f", "\u2764", true},
		{"👍", "👍🏽", true},
		{"👩\u200d💻", "👩🏿\u200d💻", true},
		{"👍", "+", true},
		{"👍", "", true},
		{"shipit", ":shipit:", true},
		{"👍", "-", false},
		{"👩", "👩\u200d💻", false},
	} {
		t.Run(tc.trigger+" "+tc.reaction, func(t *testing.T) {
			d := mustParse(t, withTrigger(`on: reaction_added, emoji: "`+tc.trigger+`"`))
			got, err := d.Matches(&workflow.Trigger{Emoji: tc.reaction})
			require.NoError(t, err)
			require.Equal(t, tc.want, got)
		})
	}
}

func TestSchedule_AcceptsCrontabSyntax(t *testing.T) {
	for cron, same := range map[string]string{
		"0 9 * * 7":       "0 9 * * 0",
		"0 9 * * 1,7":     "0 9 * * 0,1",
		"0 9 * * 5-7":     "0 9 * * 0,5,6",
		"0 9 * * 1-7/2":   "0 9 * * 0,1,3,5",
		"0 9 * * 2-7/2":   "0 9 * * 2,4,6",
		"0 9 * * SAT-SUN": "0 9 * * 0,6",
		"0 9 * * sun-sun": "0 9 * * 0",
		"0 0 9 * * 7 *":   "0 9 * * 0",
		"@weekly":         "0 0 * * 0",
		"@hourly":         "0 * * * *",
	} {
		t.Run(cron, func(t *testing.T) {
			got := mustParse(t, withTrigger("on: schedule, cron: '"+cron+"'")).Schedule
			want := mustParse(t, withTrigger("on: schedule, cron: '"+same+"'")).Schedule
			at := time.Unix(1_800_000_000, 0)
			for range 8 {
				require.Equal(t, want.Next(at), got.Next(at))
				at = want.Next(at)
			}
		})
	}
}

// FuzzInputs covers what the caller of a workflow's webhook controls.
func FuzzInputs(f *testing.F) {
	const id = "0b1c2d3e-4f50-4162-8374-8596a7b8c9da"
	f.Add("application/json", samplePayload, id+" "+id+" 2 "+strings.Repeat("e1", 32))
	f.Add("application/x-www-form-urlencoded", `text=a&b=1&b={"c":2}&payload=`, "")
	f.Add("text/plain; charset=utf-8", "a", "")
	d, err := workflow.Parse(withStep("action: send_message, text: " +
		"'{{trigger.text}} {{trigger.alerts.*.status}} {{trigger.Message.AlarmName}} {{inputs.b.1.c}} {{trigger.0}}'"))
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, contentType, body, header string) {
		fromWebhook, _ := d.ReadPayload(contentType, []byte(body))
		fromCommand, _ := workflow.ParseInputs([]byte(body))
		for _, inputs := range []map[string]string{fromWebhook, fromCommand} {
			d.Steps[1].Render(workflow.NewScope(&workflow.Trigger{Inputs: inputs}, nil))
		}
		if chain, err := workflow.ParseChain(header); err == nil {
			again, err := workflow.ParseChain(chain.String())
			require.NoError(t, err)
			require.Equal(t, chain, again)
		}
	})
}

func TestReadPayload_AcceptsWhatSendersSend(t *testing.T) {
	const form = "application/x-www-form-urlencoded"
	d := mustParse(t, withStep("action: send_message, text: '{{trigger.text}} {{trigger.0.a}} {{inputs.b.1}}'"))
	for _, tc := range []struct{ contentType, body, path string }{
		{form, `payload={"text":"hi"}`, "text"},
		{form, "text=hi&other=1", "text"},
		{form, "b=x&b=hi", "b.1"},
		{form, `{"text":"hi"}`, "text"},
		{"text/plain; charset=utf-8", "hi", "text"},
		{"", `[{"a":"hi"}]`, "0.a"},
		{"", `{"text":"hi","unused":"` + strings.Repeat("x", 900<<10) + `"}`, "text"},
	} {
		inputs, err := d.ReadPayload(tc.contentType, []byte(tc.body))
		require.NoError(t, err)
		require.Equal(t, map[string]string{tc.path: "hi"}, inputs)
	}
}

func TestCheckChannel_RejectsOtherChannels(t *testing.T) {
	for channel, ok := range map[string]bool{
		"": true, "ops": true, "{{trigger.channel_id}}": true, "dev": false, "op": false, "dev-{{trigger.text}}": false,
	} {
		err := mustParse(t, withStep("action: send_message, text: x, channel: '"+channel+"'")).CheckChannel("ops")
		require.Equal(t, ok, err == nil, channel)
	}
}

func TestInputs_AreBounded(t *testing.T) {
	for want, tt := range map[string]struct {
		limit int
		read  func(n int) error
	}{
		"the workflow reads exceed": {128 << 10, func(n int) error {
			d := mustParse(t, withStep("action: send_message, text: '{{inputs.a}} {{inputs.b}}'"))
			_, err := d.ReadPayload("", fmt.Appendf(nil, `{"a":%q,"b":%[1]q}`, strings.Repeat("x", n)))
			return err
		}},
		"inputs exceed": {workflow.MaxSize, func(n int) error {
			_, err := workflow.ParseInputs([]byte("{}" + strings.Repeat(" ", n-2)))
			return err
		}},
		"only one *": {1, func(n int) error {
			_, err := workflow.Parse(withStep("action: send_message, text: '{{inputs.a" + strings.Repeat(".*", n) + "}}'"))
			return err
		}},
	} {
		t.Run(want, func(t *testing.T) {
			require.NoError(t, tt.read(tt.limit))
			require.ErrorContains(t, tt.read(tt.limit+1), want)
		})
	}
}

func TestReadPayload_LimitsDepth(t *testing.T) {
	for depth, found := range map[int]int{16: 1, 17: 0} {
		d := mustParse(t, withStep("action: send_message, text: '{{inputs"+strings.Repeat(".a", depth)+"}}'"))
		inputs, err := d.ReadPayload("", []byte(strings.Repeat(`{"a":`, depth)+"1"+strings.Repeat("}", depth)))
		require.NoError(t, err)
		require.Len(t, inputs, found)
	}
}
