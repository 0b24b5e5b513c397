package storetest

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// NewCommunity creates a community owned by "owner" and returns its ID.
func (f *Fixture) NewCommunity(host string, access api.Access) tenant.ID {
	f.T.Helper()
	owner := nostrtest.PubKey("owner")
	c, err := f.Communities.CreateCommunity(f.T.Context(),
		communities.Spec{Host: host, Name: host, Access: access, Owner: &owner})
	require.NoError(f.T, err)
	require.True(f.T, c.Created)
	return c.ID
}

// NewClosedCommunity creates a closed community with the admins "admin" and "second" and the
// members "bob" and "carol".
func (f *Fixture) NewClosedCommunity() tenant.ID {
	f.T.Helper()
	closed := f.NewCommunity("closed.example", api.AccessClosed)
	f.PutMember(closed, "admin", policy.RoleAdmin)
	f.PutMember(closed, "second", policy.RoleAdmin)
	f.PutMember(closed, "bob", policy.RoleMember)
	f.PutMember(closed, "carol", policy.RoleMember)
	return closed
}

// CreateChannel creates a channel owned by "owner".
func (f *Fixture) CreateChannel(h string, opts ...nostrtest.Option) {
	f.T.Helper()
	f.MustAccept(f.ValidatedEvent("owner", CreateChannel(append(opts, nostrtest.Channel(h))...)...))
}

// PutMember adds a member or changes a member's role.
func (f *Fixture) PutMember(community tenant.ID, name string, role policy.Role) {
	f.T.Helper()
	_, err := f.Communities.PutMember(f.T.Context(), community, nostrtest.PubKey(name), role)
	require.NoError(f.T, err)
}

// UpdateSettings changes a community's settings as the operator, and returns the ACL version.
func (f *Fixture) UpdateSettings(community tenant.ID, change api.Settings) (uint64, error) {
	return (&settings.Server{DB: f.Events}).UpdateAsOperator(f.T.Context(), community, change)
}

// AddMembers inserts n generated members into the default community and each of its channels.
func (f *Fixture) AddMembers(n int, role string) {
	f.T.Helper()
	for _, statement := range []string{
		`
INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT c.community_id, c.id, sha256(n::text::bytea), $3 FROM ingest.channels c, generate_series(1, $2) AS n
WHERE c.community_id = $1`,
		`
INSERT INTO ingest.community_members (community_id, pubkey, role)
SELECT $1, sha256(n::text::bytea), $3 FROM generate_series(1, $2) AS n`,
	} {
		_, err := f.Admin.Exec(f.T.Context(), statement, f.Community, n, role)
		require.NoError(f.T, err)
	}
}

// Attest records an attestation that expires at end, with a limit of two agents per owner.
func (f *Fixture) Attest(community tenant.ID, agent, owner string, end time.Time) error {
	f.T.Helper()
	_, err := f.Members.Attest(f.T.Context(), membership.Attestation{
		Community: community, Agent: nostrtest.PubKey(agent), Owner: nostrtest.PubKey(owner), Until: end,
	}, maxAgents)
	return err
}

// Moderate calls ModerateIn for the default community.
func (f *Fixture) Moderate(change moderation.Change) uint64 {
	f.T.Helper()
	return f.ModerateIn(f.Community, change)
}

// ModerateIn applies a NIP-86 change as "owner" and returns the ACL version.
func (f *Fixture) ModerateIn(community tenant.ID, change moderation.Change) uint64 {
	f.T.Helper()
	done, err := f.Moderation.Moderate(f.T.Context(),
		moderation.Request{Community: community, Actor: nostrtest.PubKey("owner"), Reason: "because"}, change)
	require.NoError(f.T, err)
	return done.ACLVersion
}

// Seal makes writes to a community fail, as during the handover of a move.
func (f *Fixture) Seal(community tenant.ID) {
	f.T.Helper()
	_, err := f.Admin.Exec(f.T.Context(), `INSERT INTO commitlog.departures VALUES ($1, 1, 'sealed')`, community)
	require.NoError(f.T, err)
}

// HoldLock holds a community's lock until release is called or the test ends.
func (f *Fixture) HoldLock(community tenant.ID) (release func()) {
	f.T.Helper()
	tx, err := f.Admin.Begin(f.T.Context())
	require.NoError(f.T, err)
	b := &pgx.Batch{}
	txn.QueueLock(b, community)
	require.NoError(f.T, tx.SendBatch(f.T.Context(), b).Close())
	release = sync.OnceFunc(func() { _ = tx.Rollback(context.WithoutCancel(f.T.Context())) })
	f.T.Cleanup(release)
	return release
}

// AwaitWaiters polls until exactly n sessions are waiting for a lock.
func (f *Fixture) AwaitWaiters(n int) {
	f.T.Helper()
	require.Eventually(f.T, func() bool {
		return f.Count(`
SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`) == n
	}, 20*time.Second, 5*time.Millisecond)
}

// DelayLists makes all deferred member lists due the given number of seconds from now.
func (f *Fixture) DelayLists(seconds int) {
	f.T.Helper()
	for _, table := range []string{"channels", "communities"} {
		_, err := f.Admin.Exec(f.T.Context(), `
UPDATE ingest.`+table+` SET members_due_at = now() + make_interval(secs => $1) WHERE members_due_at IS NOT NULL`,
			seconds)
		require.NoError(f.T, err)
	}
}

// MakeListsDue makes all deferred member lists due now.
func (f *Fixture) MakeListsDue() {
	f.T.Helper()
	f.DelayLists(0)
}

// SignLists signs the due member lists on three replicas concurrently and returns the number of
// transactions that published one.
func (f *Fixture) SignLists() int {
	f.T.Helper()
	var signed atomic.Int64
	var replicas sync.WaitGroup
	for range 3 {
		other := f.Replica()
		other.OnPublish(func(events.Published) { signed.Add(1) })
		replicas.Go(func() {
			_, err := other.Channels.SignMemberLists(f.T.Context(), 10)
			if err == nil {
				_, err = other.Members.SignMemberLists(f.T.Context(), 10)
			}
			if err != nil {
				f.T.Error(err)
			}
		})
	}
	replicas.Wait()
	return int(signed.Load())
}

// Set changes the default community's settings as the operator. change is a JSON object.
func (f *Fixture) Set(change string) {
	f.T.Helper()
	var parsed api.Settings
	require.NoError(f.T, json.Unmarshal([]byte(change), &parsed))
	_, err := f.UpdateSettings(f.Community, parsed)
	require.NoError(f.T, err)
}

// Exec runs a statement whose first parameter is the default community.
func (f *Fixture) Exec(statement string, args ...any) {
	f.T.Helper()
	_, err := f.Admin.Exec(f.T.Context(), statement, append([]any{f.Community}, args...)...)
	require.NoError(f.T, err)
}
