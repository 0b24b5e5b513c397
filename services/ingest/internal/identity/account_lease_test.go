package identity_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestRenew_DoesNotUndoAVanish(t *testing.T) {
	f := storetest.New(t).WithKey()
	people := account.New(f.Events, nil)
	people.Register(f.Commands)
	f.Exec(`INSERT INTO ingest.people (community_id, issuer, subject, pubkey, role, renew_at)
		VALUES ($1, 'issuer', 'bob', $2, 'member', now())`, storetest.Key("bob"))
	f.Exec(`INSERT INTO ingest.leases (community_id, pubkey, until) VALUES ($1, $2, now() + interval '1 day')`,
		storetest.Key("bob"))
	due, err := people.ClaimDue(t.Context(), f.Community, 1)
	require.NoError(t, err)
	require.Len(t, due, 1)

	const longLeases = `SELECT count(*) FROM ingest.leases WHERE until > now() + interval '1 hour'`
	f.MustAccept(f.Command(f.Community, "bob", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS")))
	require.Zero(t, f.Count(longLeases))
	require.NoError(t, people.Renew(t.Context(), account.Provider{}, due[0], account.Claims{Subject: "bob"}))
	require.Zero(t, f.Count(longLeases), "the renewal began before the request to vanish")
}

func TestRenew_DropsTheCachedRefusalOfAnExpiredLease(t *testing.T) {
	f := newCompany(t)
	f.Exec(`INSERT INTO ingest.people (community_id, issuer, subject, pubkey, role, renew_at)
		VALUES ($1, 'issuer', 'bob', $2, 'member', now())`, storetest.Key("bob"))
	f.Exec(`INSERT INTO ingest.leases (community_id, pubkey, until) VALUES ($1, $2, now())`, storetest.Key("bob"))
	f.PutMember(f.Community, "bob", policy.RoleMember)
	require.NoError(t, f.people.Expire(t.Context(), 10))
	note := f.ValidatedEvent("bob", nostrtest.Kind(nostr.KindText))
	require.False(t, f.Submit(note).Accepted())
	refusedAt := f.ACLVersion(f.Community)

	due, err := f.people.ClaimDue(t.Context(), f.Community, 1)
	require.NoError(t, err)
	require.Len(t, due, 1)
	require.NoError(t, f.people.Renew(t.Context(), f.provider, due[0], account.Claims{Subject: "bob"}))
	require.Greater(t, f.ACLVersion(f.Community), refusedAt, "fanout checks access again only at a new version")
	f.MustAccept(note)
}
