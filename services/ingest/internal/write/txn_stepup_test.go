package write_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// A gateway of 0.8.0 does not say who has signed an event.
func TestCheckSignIn_InfersTheSignerFromEscrow(t *testing.T) {
	t.Parallel()
	f := storetest.New(t).WithKey()
	f.PutMember(f.Community, "ada", policy.RoleAdmin)
	add := func(name string) *policy.ValidatedEvent {
		ve := f.ValidatedEvent("ada", nostrtest.Kind(nostr.KindRelayAddMember), storetest.P(name))
		ve.Origin = origin.New(origin.Step{Means: origin.Session, Credential: "unknown", Person: ve.Event.PubKey})
		return ve
	}
	require.Zero(t, f.Submit(add("ben")))

	f.Exec(`INSERT INTO ingest.people (community_id, issuer, subject, pubkey, escrowed_key)
		VALUES ($1, 'https://id.example', 'ada', $2, 'sealed')`, storetest.Key("ada"))
	require.Equal(t, errcode.RecentSignInRequired, f.Submit(add("cy")).Code)
}
