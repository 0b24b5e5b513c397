package notify

import (
	"testing"
	"uuid"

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
		quotaOwner, err := r.quotaOwnerOf(t.Context(), &message{QuotaOwner: relay[:]},
			&nostr.Event{Kind: nostr.KindChat, Tags: tags})
		require.NoError(t, err)
		require.Equal(t, owner, quotaOwner)
	}
}

func TestRouter_ChargesAnApprovalRequestToTheWorkflowsOwner(t *testing.T) {
	relay := nostr.PubKey{1}
	owner := nostr.PubKey{2}
	run := uuid.New()
	r := &router{Service: &Service{db: pgtest.NewAs(t, "apiary_workflow")}, community: 1}
	admin := pgtest.New(t)
	_, err := admin.Exec(t.Context(), `ALTER TABLE workflow.runs DROP CONSTRAINT runs_definition_version_fkey`)
	require.NoError(t, err)
	_, err = admin.Exec(t.Context(), `
INSERT INTO workflow.runs (id, community_id, definition, version, trigger, person)
VALUES ($1, 1, $1, sha256(''), '{}', $2)`, run, owner[:])
	require.NoError(t, err)
	for id, want := range map[string]nostr.PubKey{run.String(): owner, uuid.New().String(): relay, "": relay} {
		request := &nostr.Event{Kind: nostr.KindApprovalRequested, Tags: nostr.Tags{{"run", id}}}
		quotaOwner, err := r.quotaOwnerOf(t.Context(), &message{QuotaOwner: relay[:]}, request)
		require.NoError(t, err)
		require.Equal(t, want, quotaOwner)
	}
}
