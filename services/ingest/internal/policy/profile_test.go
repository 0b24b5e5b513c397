package policy_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

func TestCheck_AgentProfile(t *testing.T) {
	for content, want := range map[string]string{
		`{}`: "", `{"channel_add_policy":"nobody"}`: "", `{"channel_add_policy":"owner_only","x":1}`: "",
		`{`:                                "kind:10100 content must be valid JSON",
		`{"channel_add_policy":"friends"}`: "channel_add_policy must be anyone, owner_only or nobody",
	} {
		_, v := policy.Check(submission("alice"),
			nostrtest.Event(t, "alice", nostrtest.Kind(10100), nostrtest.Content(content)), limits, now)
		require.Equal(t, want, v.Message, content)
	}
}
