package workflow_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/workflow"
)

func TestParse_ConfinesSecretsToWebhookRequests(t *testing.T) {
	for step, want := range map[string]string{
		`action: send_message, text: "{{secrets.KEY}}"`:                                  "only call_webhook",
		`action: send_dm, to: "{{secrets.KEY}}", text: x`:                                "only call_webhook",
		`action: request_approval, from: any, message: "{{secrets.KEY}}"`:                "only call_webhook",
		`action: call_webhook, url: "https://a.test/{{secrets.KEY | truncate(1)}}"`:      "cannot have a filter",
		`action: call_webhook, url: "https://a.test/{{secrets.A-B}}"`:                    "a secret's name must be",
		`action: call_webhook, url: "https://a.test", if: "secrets_KEY == 'guess'"`:      "secrets_KEY",
		`action: call_webhook, url: "https://a.test", headers: {Apiary-Chain: "forged"}`: "reserved",
	} {
		_, err := workflow.Parse("{name: x, trigger: {on: manual}, steps: [{id: a, " + step + "}]}")
		require.ErrorContains(t, err, want, step)
	}
}

func TestOrigin_IgnoresCaseAndDefaultPort(t *testing.T) {
	for url, want := range map[string]string{
		"https://A.test:443/x":   "https://a.test",
		"http://a.test:443":      "http://a.test:443",
		"https://a.test@b.test/": "https://b.test",
	} {
		got, err := workflow.Origin(url)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
