package automation_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var readOnly = nostrtest.Tag("role", "guest")

func TestTurn_EndsWhenItsAskerBecomesReadOnly(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "team", "private", "bob")
	agent := f.create("alice", api.AgentSettings{Name: "Helper", Anyone: true}, "team")
	turn := f.ask("bob", agent, "team")
	require.False(t, turn.renew().Stop)
	f.MustSend("alice", nostr.KindPutUser, "team", storetest.P("bob"), readOnly)
	require.True(t, turn.renew().Stop)
}

func TestTurn_IsNotForAReadOnlyAgent(t *testing.T) {
	t.Parallel()
	f := newAgentsFixture(t)
	f.channel("alice", "team", "private")
	agent := f.create("alice", api.AgentSettings{Name: "Helper"}, "team")
	turn := f.ask("alice", agent, "team")
	f.MustSend("alice", nostr.KindPutUser, "team", mention(agent), readOnly)
	require.True(t, turn.renew().Stop)
	f.MustSend("alice", nostr.KindChat, "team", mention(agent))
	require.Empty(t, f.turns("team"))
}

func TestWorkflow_StopsWhileItsOwnerIsReadOnly(t *testing.T) {
	f := newWorkflowsFixture(t)
	trigger := func() policy.Verdict {
		return f.Send("bob", nostr.KindTriggerWorkflow, "", nostrtest.Tag("d", f.id), nostrtest.Content(""))
	}
	f.MustSend("alice", nostr.KindPutUser, "ops", storetest.P("bob"), readOnly)
	require.Equal(t, "not authorized to trigger this workflow", trigger().Message)
	f.MustSend("alice", nostr.KindPutUser, "ops", storetest.P("carol"), readOnly)
	require.Equal(t, policy.ReadOnly, f.Submit(f.save("carol", "ops")))

	f.MustSend("alice", nostr.KindPutUser, "ops", storetest.P("bob"), nostrtest.Tag("role", "member"))
	require.True(t, trigger().Accepted())
}
