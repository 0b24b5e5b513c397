package sdk_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

func TestLabel_MarksWhatThePersonDidNotWrite(t *testing.T) {
	t.Parallel()
	for tag, want := range map[string]string{
		"t":               "Vera",
		kind.WebhookTag:   "[bot] Vera",
		kind.AssistantTag: "[assistant] Vera",
		kind.WorkflowTag:  "[workflow]",
	} {
		m := sdk.Message{AuthorName: "Vera"}
		m.SetByline(&nostr.Event{Kind: nostr.KindChat, Tags: nostr.Tags{{tag, "Vera"}}})
		require.Equal(t, want, m.Label())
	}
}
