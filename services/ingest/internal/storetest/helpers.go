package storetest

import (
	"context"
	"encoding/hex"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const maxAgents = 2

// attest has an agent show that it has an owner, until a moment or for ever.
func (f *Fixture) Attest(community int64, agent, owner string, end time.Time) error {
	f.T.Helper()
	_, err := f.Members.Attest(f.T.Context(), membership.Attestation{
		Community: community, Agent: nostrtest.PubKey(agent), Owner: nostrtest.PubKey(owner), Until: end,
	},
		maxAgents)
	return err
}

func (f *Fixture) PutMember(community int64, name string, role policy.Role) {
	f.T.Helper()
	_, err := f.Directory.PutMember(f.T.Context(), community, nostrtest.PubKey(name), role)
	require.NoError(f.T, err)
}

// command signs a command that is made now.
func (f *Fixture) Command(community int64, author string, kind nostr.Kind, opts ...nostrtest.Option) *policy.Candidate {
	f.T.Helper()
	now := time.Now()
	ev := nostrtest.Event(f.T, author,
		append([]nostrtest.Option{nostrtest.Kind(kind), nostrtest.CreatedAt(now.Unix())}, opts...)...)
	c, v := policy.Check(policy.Submission{
		Community: community, Raw: nostrtest.Raw(ev), Principal: []nostr.PubKey{ev.PubKey},
	}, ev, policy.Limits{Commands: f.Commands}, now)
	require.True(f.T, v.Accepted(), v.Message)
	return c
}

// order carries out a command that is alone in its batch.
func (f *Fixture) Execute(c *policy.Candidate) (policy.Verdict, *outbox.Row) {
	f.T.Helper()
	verdicts, row := f.Commit(c)
	return verdicts[0], row
}

// roster returns the stored list of members that the relay has signed, by name of the role.
func (f *Fixture) MemberList(community int64) map[string]string {
	f.T.Helper()
	var raw []byte
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(),
		`SELECT raw FROM ingest.events WHERE community_id = $1 AND kind = 13534`, community).Scan(&raw))
	ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	require.NoError(f.T, err)
	require.NoError(f.T, ev.Verify())
	list := map[string]string{}
	for tag := range ev.Tags.All("member") {
		list[tag[1]] = tag[2]
	}
	return list
}

func (f *Fixture) ACLVersion(community int64) uint64 {
	f.T.Helper()
	var v uint64
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `SELECT acl_version FROM ingest.communities WHERE id = $1`,
		community).Scan(&v))
	return v
}

func CreateGroup(opts ...nostrtest.Option) []nostrtest.Option {
	return append([]nostrtest.Option{nostrtest.Kind(9007)}, opts...)
}

// hold takes a lock until release is called.
func (f *Fixture) HoldLock(key int64, exclusive bool) (release func()) {
	f.T.Helper()
	tx, err := f.Admin.Begin(f.T.Context())
	require.NoError(f.T, err)
	b := &pgx.Batch{}
	txn.Locks{key: exclusive}.Queue(b)
	require.NoError(f.T, tx.SendBatch(f.T.Context(), b).Close())
	release = sync.OnceFunc(func() { _ = tx.Rollback(context.WithoutCancel(f.T.Context())) })
	f.T.Cleanup(release)
	return release
}

// awaitWaiters returns when n sessions of the test's database wait for a lock of this type.
func (f *Fixture) AwaitWaiters(event string, n int) {
	f.T.Helper()
	require.Eventually(f.T, func() bool { // Postgres tells nobody when somebody waits
		return f.Count(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = $1`,
			event) == n
	}, 20*time.Second, 5*time.Millisecond)
}

func Deletion(targets ...nostrtest.Option) []nostrtest.Option {
	return append([]nostrtest.Option{nostrtest.Kind(5), nostrtest.CreatedAt(nostrtest.Epoch)}, targets...)
}

func E(c *policy.Candidate) nostrtest.Option { return nostrtest.Tag("e", HexID(c)) }

func (f *Fixture) NewCommunity(host, access string) int64 {
	f.T.Helper()
	owner := nostrtest.PubKey("owner")
	c, err := f.Directory.CreateCommunity(f.T.Context(),
		directory.Spec{Host: host, Name: host, Access: access, Owner: &owner})
	require.NoError(f.T, err)
	require.True(f.T, c.Created)
	return c.ID
}

// candidate signs an event of author and checks it, without a limit of its time.
func (f *Fixture) Candidate(author string, opts ...nostrtest.Option) *policy.Candidate {
	f.T.Helper()
	return f.CandidateIn(f.Community, author, opts...)
}

func (f *Fixture) CandidateIn(community int64, author string, opts ...nostrtest.Option) *policy.Candidate {
	f.T.Helper()
	ev := nostrtest.Event(f.T, author, opts...)
	c, v := policy.Check(policy.Submission{
		Community: community, Raw: nostrtest.Raw(ev), Principal: []nostr.PubKey{nostrtest.PubKey(author)},
	}, ev, policy.Limits{Commands: f.Commands}, time.Unix(nostrtest.Epoch, 0))
	require.True(f.T, v.Accepted(), v.Message)
	return c
}

// commit commits a batch and returns its verdicts and its row.
func (f *Fixture) Commit(batch ...*policy.Candidate) ([]policy.Verdict, *outbox.Row) {
	f.T.Helper()
	result, err := f.Events.Commit(f.T.Context(), batch)
	require.NoError(f.T, err)
	require.Len(f.T, result.Verdicts, len(batch))
	return result.Verdicts, result.Row
}

// accept commits candidates one by one, each of which must be accepted.
func (f *Fixture) MustAccept(batch ...*policy.Candidate) {
	f.T.Helper()
	for _, c := range batch {
		require.Equal(f.T, policy.Verdict{}, f.Submit(c))
	}
}

// verdict commits one candidate.
func (f *Fixture) Submit(c *policy.Candidate) policy.Verdict {
	f.T.Helper()
	verdicts, _ := f.Commit(c)
	return verdicts[0]
}

func (f *Fixture) Count(query string, args ...any) int {
	f.T.Helper()
	var n int
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), query, args...).Scan(&n))
	return n
}

func (f *Fixture) OutboxRows() int { return f.Count(`SELECT count(*) FROM ingest.outbox`) }

// requireStored checks that exactly these events are stored, with all that belongs to them and
// nothing else.
func (f *Fixture) RequireStored(want ...*policy.Candidate) {
	f.T.Helper()
	rows, err := f.Admin.Query(f.T.Context(), `SELECT encode(id, 'hex') FROM ingest.events`)
	require.NoError(f.T, err)
	got := []string{}
	for rows.Next() {
		var id string
		require.NoError(f.T, rows.Scan(&id))
		got = append(got, id)
	}
	require.NoError(f.T, rows.Err())
	ids := []string{}
	tags, addresses := 0, 0
	for _, c := range want {
		ids = append(ids, c.Event.ID.String())
		tags += indexedTags(c.Event)
		if _, ok := c.Addressed(); ok {
			addresses++
		}
	}
	require.ElementsMatch(f.T, ids, got, "events")
	require.Equal(f.T, len(want), f.Count(`SELECT count(*) FROM ingest.event_ids`), "ids")
	require.Equal(f.T, tags, f.Count(`SELECT count(*) FROM ingest.event_tags`), "tags")
	require.Equal(f.T, addresses, f.Count(`SELECT count(*) FROM ingest.addresses`), "addresses")
	require.Equal(f.T, len(want), f.Count(`
SELECT count(*) FROM ingest.events e JOIN ingest.event_ids i USING (community_id, id, created_at)`), "events with their ids")
}

// envelopes decodes a row.
func Envelopes(tb testing.TB, row *outbox.Row) map[uint32][]*commonv1.Envelope {
	tb.Helper()
	got := map[uint32][]*commonv1.Envelope{}
	for _, p := range row.Messages {
		var batch busv1.EnvelopeBatch
		require.NoError(tb, proto.Unmarshal(p.Data, &batch))
		require.NotEmpty(tb, batch.GetEnvelopes())
		require.NotContains(tb, got, p.Partition)
		got[p.Partition] = batch.GetEnvelopes()
	}
	return got
}

func HexID(c *policy.Candidate) string { return hex.EncodeToString(c.Event.ID[:]) }

func Expiration(at time.Time) nostrtest.Option {
	return nostrtest.Tag("expiration", strconv.FormatInt(at.Unix(), 10))
}

// staff makes an admin, two members and a community that is closed, and returns it.
func (f *Fixture) NewClosedCommunity() int64 {
	f.T.Helper()
	closed := f.NewCommunity("closed.example", directory.AccessClosed)
	f.PutMember(closed, "admin", policy.RoleAdmin)
	f.PutMember(closed, "second", policy.RoleAdmin)
	f.PutMember(closed, "bob", policy.RoleMember)
	f.PutMember(closed, "carol", policy.RoleMember)
	return closed
}

// moderate makes a change as the owner and returns the version.
func (f *Fixture) Moderate(change moderation.Change) uint64 {
	f.T.Helper()
	return f.ModerateIn(f.Community, change)
}

func (f *Fixture) ModerateIn(community int64, change moderation.Change) uint64 {
	f.T.Helper()
	done, err := f.Moderation.Moderate(f.T.Context(),
		moderation.Request{Community: community, Actor: nostrtest.PubKey("owner"), Reason: "because"}, change)
	require.NoError(f.T, err)
	return done.ACLVersion
}

// channel makes a channel of owner's.
func (f *Fixture) CreateChannel(h string, opts ...nostrtest.Option) {
	f.T.Helper()
	f.MustAccept(f.Candidate("owner", CreateGroup(append(opts, nostrtest.Channel(h))...)...))
}

func (f *Fixture) Chat(author, h, content string, opts ...nostrtest.Option) *policy.Candidate {
	f.T.Helper()
	return f.Candidate(author, append([]nostrtest.Option{
		nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content(content),
	}, opts...)...)
}

// storedIn returns the h value of the channel that an event is stored in, empty for none.
func (f *Fixture) StoredIn(c *policy.Candidate) string {
	f.T.Helper()
	var h string
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), `
SELECT coalesce(c.h, '') FROM ingest.events e LEFT JOIN ingest.channels c ON c.community_id = e.community_id AND c.id = e.channel_id
WHERE e.community_id = $1 AND e.id = $2`, c.Community, c.Event.ID[:]).Scan(&h))
	return h
}

// crowd makes n keys members of every channel of the fixture's community, and of that.
func (f *Fixture) AddMembers(n int, role string) {
	f.T.Helper()
	for _, statement := range []string{
		`
INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT c.community_id, c.id, sha256(n::text::bytea), $3 FROM ingest.channels c, generate_series(1, $2) AS n WHERE c.community_id = $1`, `
INSERT INTO ingest.community_members (community_id, pubkey, role)
SELECT $1, sha256(n::text::bytea), $3 FROM generate_series(1, $2) AS n`,
	} {
		_, err := f.Admin.Exec(f.T.Context(), statement, f.Community, n, role)
		require.NoError(f.T, err)
	}
}

// setDelay has what was put off be due so many seconds from now.
func (f *Fixture) DelayLists(seconds int) {
	f.T.Helper()
	for _, table := range []string{"channels", "communities"} {
		_, err := f.Admin.Exec(f.T.Context(), `
UPDATE ingest.`+table+` SET members_due_at = now() + make_interval(secs => $1) WHERE members_due_at IS NOT NULL`, seconds)
		require.NoError(f.T, err)
	}
}

// passDelay makes it the time to sign what was put off.
func (f *Fixture) MakeListsDue() {
	f.T.Helper()
	f.DelayLists(0)
}

// passedOn counts what an outbox row holds of a kind, once for each partition.
func (f *Fixture) CountPublished(row *outbox.Row, kinds ...nostr.Kind) (n int) {
	f.T.Helper()
	for _, list := range Envelopes(f.T, row) {
		for _, e := range list {
			if slices.Contains(kinds, nostr.Kind(e.GetHeader().GetKind())) {
				n++
			}
		}
	}
	return n
}

// signLists has several replicas sign what is due at the same time, and returns in how many
// transactions one did.
func (f *Fixture) SignLists() (signed int) {
	f.T.Helper()
	before := f.OutboxRows()
	var replicas sync.WaitGroup
	for range 3 {
		other := f.Replica()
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
	return f.OutboxRows() - before
}

func P(name string) nostrtest.Option { return nostrtest.Tag("p", nostrtest.PubKey(name).String()) }
