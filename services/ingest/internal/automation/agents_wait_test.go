package automation_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestLongestWait_CountsOnlyAgentsWhoseHarnessIsOn(t *testing.T) {
	f := storetest.New(t)
	ctx := t.Context()
	ask := func(agent, seen, asked string) {
		require.NoError(t, f.Events.Precheck(ctx, f.Community, nostr.PubKey{}, func(r txn.Reader) error {
			_, err := r.Conn.Exec(ctx, `
WITH agent AS (
    INSERT INTO ingest.hosted_agents (
        community_id, pubkey, sealed_key, name, anyone, prompters, daily_tokens, profile_at, seen_at)
    VALUES ($1, $2, '', 'Helper', false, '{}', 0, 0, now() + $3::text::interval))
INSERT INTO ingest.turns (
    community_id, agent, prompt, channel_id, thread, asker, template, chain, callers, state, notice, created_at)
VALUES ($1, $2, $2, 1, $2, $2, '', $2, '{}', 'open', '', now() + $4::text::interval)`,
				f.Community, storetest.Key(agent), seen, asked)
			return err
		}))
	}
	hours := func() time.Duration {
		wait, err := agents.New(agents.Config{DB: f.Events}).LongestWait(ctx)
		require.NoError(t, err)
		return wait.Truncate(time.Hour)
	}
	ask("off", "-1 day", "-5 hours")
	require.Zero(t, hours())
	ask("on", "1 day", "-2 hours")
	require.Equal(t, 2*time.Hour, hours())
}
