package notify

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestRouter_ChargesAnAgentsAutomationToItsOwner(t *testing.T) {
	relay := nostr.PubKey{1}
	owner := nostr.PubKey{2}
	agent := nostr.PubKey{3}
	r := &router{Service: &Service{db: pgtest.NewAs(t, "apiary_workflow")}}
	require.NoError(t, pgtest.New(t).QueryRow(t.Context(), `
WITH c AS (INSERT INTO ingest.communities (access) VALUES ('open') RETURNING id)
INSERT INTO ingest.agents (community_id, pubkey, owner) SELECT id, $1, $2 FROM c RETURNING community_id`,
		agent[:], owner[:]).Scan(&r.community))
	for _, tags := range []nostr.Tags{
		{{"p", agent.String()}, {kind.WorkflowTag, "id"}},
		{{kind.WebhookTag, "id", agent.String()}},
	} {
		payer, err := r.payerOf(t.Context(), &message{Payer: relay[:]}, &nostr.Event{Kind: nostr.KindChat, Tags: tags})
		require.NoError(t, err)
		require.Equal(t, owner, payer)
	}
}
