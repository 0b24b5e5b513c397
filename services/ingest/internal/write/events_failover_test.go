package write_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// The first attempt of each operation commits locally, so the second finds nothing to do.
func TestStore_RetriesWaitForSynchronousStandby(t *testing.T) {
	t.Parallel()
	pgtest.Isolate(t)
	f := storetest.New(t).WithKey()
	run := pgtest.LoseStandby(t)
	commit := func(ve *policy.ValidatedEvent) func() error {
		return func() error {
			_, err := f.Events.Commit(t.Context(), []*policy.ValidatedEvent{ve})
			return err
		}
	}
	for name, op := range map[string]func() error{
		"event": commit(f.ValidatedEvent("alice")),
		"command": commit(f.ValidatedEvent("alice",
			storetest.CreateChannel(nostrtest.Tag("h", "c"), nostrtest.Tag("name", "c"))...)),
		"attest": func() error {
			_, err := f.Members.Attest(t.Context(), membership.Attestation{
				Community: f.Community, Agent: nostrtest.PubKey("bot"), Owner: nostrtest.PubKey("alice"),
			}, 1)
			return err
		},
		"add host": func() error {
			_, err := f.Communities.AddHost(t.Context(), f.Community, "alias.example")
			return err
		},
		"create community": func() error {
			_, err := f.Communities.CreateCommunity(t.Context(),
				communities.Spec{Host: "two.example", Access: api.AccessOpen})
			return err
		},
	} {
		for attempt := range 2 {
			waited, err := run(op)
			require.True(t, waited, "%s, attempt %d", name, attempt)
			require.Error(t, err, "%s, attempt %d", name, attempt)
		}
	}
}

func TestCreateCommunity_DoesNotReuseIDsAfterRestore(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	_, err := f.Admin.Exec(t.Context(), `TRUNCATE ingest.communities RESTART IDENTITY CASCADE`)
	require.NoError(t, err)
	require.Greater(t, f.NewCommunity("two.example", api.AccessOpen), f.Community)
}
