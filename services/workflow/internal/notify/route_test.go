package notify

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Reuse{M: m}.Run() }

// fixture is an open community with one open channel. The users whose names start with "member" are
// members of the community.
type fixture struct {
	*testing.T
	*Service
	admin     *pgxpool.Pool
	community tenant.ID
	seq       int64
}

func keyOf(name string) nostr.PubKey { return sha256.Sum256([]byte(name)) }

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{T: t, admin: pgtest.New(t)}
	cfg := f.admin.Config()
	cfg.ConnConfig.RuntimeParams["role"] = "apiary_workflow"
	db, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(db.Close)
	f.Service, err = New(Config{}, Deps{DB: db, Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}})
	require.NoError(t, err)
	f.community = column[tenant.ID](f, `
WITH c AS (INSERT INTO ingest.communities (access) VALUES ('open') RETURNING id)
INSERT INTO ingest.channels (community_id, h, created_by) SELECT id, 'ops', sha256('') FROM c
RETURNING community_id`)[0]
	return f
}

func column[T any](f *fixture, query string, args ...any) []T {
	f.Helper()
	rows, _ := f.admin.Query(f.Context(), query, args...)
	values, err := pgx.CollectRows(rows, pgx.RowTo[T])
	require.NoError(f, err)
	return values
}

// subscribe adds users to the channel. Each gets the keywords, and a device whose ID is their name.
func (f *fixture) subscribe(keywords []string, names ...string) {
	f.Helper()
	column[bool](f, `
WITH users (name, key) AS (SELECT n, sha256(n::bytea) FROM unnest($2::text[]) AS n),
m AS (INSERT INTO ingest.community_members SELECT $1, key, 'member' FROM users WHERE name LIKE 'member%'),
c AS (INSERT INTO ingest.channel_members
    SELECT $1, id, key, 'member' FROM users, ingest.channels WHERE community_id = $1),
s AS (INSERT INTO workflow.subscribers (community_id, pubkey, base_url, keywords, terms)
    SELECT $1, key, '', coalesce($3::text[], '{}'), $4 FROM users)
INSERT INTO workflow.devices SELECT $1, name, key, '', '', '', '' FROM users RETURNING true`,
		f.community, names, keywords, termsOf(keywords))
}

// post stores a message and returns its route job.
func (f *fixture) post(author, text string, mentioned ...string) routeArgs {
	f.Helper()
	return f.store(nostr.KindChat, author, text, mentioned...)
}

// store is like post for any kind.
func (f *fixture) store(k nostr.Kind, author, text string, mentioned ...string) routeArgs {
	f.Helper()
	f.seq++
	ev := &nostr.Event{ID: nostr.ID{byte(f.seq)}, PubKey: keyOf(author), Kind: k, Content: text}
	for _, name := range mentioned {
		ev.Tags = append(ev.Tags, nostr.Tag{"p", keyOf(name).String()})
	}
	column[bool](f, `
INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, kind, size, in_thread,
    imported, id, pubkey, body, channel_id)
SELECT $1, $2, $2, 0, 0, now(), $6, 0, false, false, $3, $4, $5, id FROM ingest.channels WHERE community_id = $1
RETURNING true`, f.community, f.seq, ev.ID[:], ev.PubKey[:], commitlog.Pack(ev.AppendJSON(nil)), int32(k))
	return routeArgs{Community: f.community, Seqs: []int64{f.seq}}
}

// notified runs a job, and returns the users for whom it queued a push, the most urgent first.
func (f *fixture) notified(job routeArgs) []string {
	f.Helper()
	_, err := f.route(f.Context(), job)
	require.NoError(f, err)
	return column[string](f, `
WITH jobs AS (DELETE FROM workflow.river_job WHERE kind = 'push' RETURNING priority, args ->> 'device' AS name)
SELECT name FROM jobs ORDER BY priority, name`)
}

func TestRoute_KeepsNonMembersOutOfTheMembersBudget(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.subscribe(nil, "member1", "member2", "a visitor")
	require.Equal(t, []string{"member2", "a visitor"}, f.notified(f.post("member1", "", "member2", "a visitor")))
	require.Equal(t, []string{"member2"}, f.notified(f.post("stranger", "", "member2")))

	// New keys have sent an hour's worth.
	f.budgets.direct.Spend(limit.QuotaOwner{Community: f.community, NonMember: true}, 3600*communityRate, time.Now())
	require.Empty(t, f.notified(f.post("another stranger", "", "member2")))
	require.Equal(t, []string{"member2"}, f.notified(f.post("member1", "", "member2", "a visitor")))
}

func TestRoute_DemotesTheBacklogOfACommunity(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.subscribe(nil, "member")
	_, refusal := f.routes.TryAcquire(limit.QuotaOwner{Community: f.community}, maxCommunityRoutes)
	require.Nil(t, refusal)
	require.Empty(t, f.notified(f.post("author", "", "member")))
	demoted := column[routeArgs](f, `SELECT args FROM workflow.river_job WHERE priority = $1`, lowPriority)
	require.Len(t, demoted, 1)
	require.Equal(t, []string{"member"}, f.notified(demoted[0]))
}

func TestRoute_BoundsTheSearchForKeywords(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	keywords := append(strings.Fields(strings.Repeat("other ", 19)), "outage")
	var strangers []string
	for i := range 100 {
		strangers = append(strangers, keyOf(string(rune(i))).String())
	}
	f.subscribe(keywords, strangers...)
	f.subscribe(keywords, "member")
	require.Len(t, f.notified(f.post("author", "outage")), len(strangers)+1)
	notified := f.notified(f.post("author", strings.Repeat(" ", 60_000)+"outage"))
	require.Contains(t, notified, "member")
	require.Less(t, len(notified), len(strangers)/2)
}

func TestRoute_ReadsOnlyTheUsersWhoseTermsOccur(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.subscribe([]string{"outage"}, "member1")
	f.subscribe([]string{"on call", "故障"}, "member2")
	f.subscribe([]string{"сбой"}, "member3")
	r := &router{Service: f.Service, community: f.community}
	for text, want := range map[string][]string{
		"all is well": nil, "an outage.": {"member1"}, "服务故障了": {"member2"}, "on call: «сбой»": {"member2", "member3"},
	} {
		ev := &nostr.Event{Content: text}
		_, err := r.findWatchers(t.Context(), []*message{{Channel: "ops", Body: ev.AppendJSON(nil)}})
		require.NoError(t, err)
		require.Len(t, r.watchers, len(want), text)
		require.ElementsMatch(t, want, f.notified(f.post("author", text)), text)
	}
}

func TestThreadFollowers_IncludeOnlyRealMentions(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.post("author", "", "ann", "not indexed")
	ann := keyOf("ann")
	root := nostr.ID{1}
	column[bool](f, `
UPDATE ingest.events SET tag_keys = ARRAY[ingest.index_key($1, 'p', ingest.tag_key($2))] WHERE community_id = $1
RETURNING true`, f.community, ann[:])
	author := keyOf("author")
	require.ElementsMatch(t, [][]byte{author[:], ann[:]},
		column[[]byte](f, `SELECT workflow.thread_followers($1, 0, $2, 2)`, f.community, root[:]))
}

func TestRoute_NotifiesOfCallsAndOfMentionsInEdits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.subscribe([]string{"outage"}, "member1", "member2")
	require.Empty(t, f.notified(f.store(nostr.KindHuddleStarted, "author", "outage")))
	column[bool](f, `
UPDATE ingest.channels SET type = 'dm', visibility = 'private', participants = sha256('') RETURNING true`)
	require.Equal(t, []string{"member2"}, f.notified(f.store(nostr.KindHuddleStarted, "member1", "{}")))
	require.Empty(t, f.notified(f.store(nostr.KindMessageEdit, "member1", "outage")))
	require.Equal(t, []string{"member2"}, f.notified(f.store(nostr.KindMessageEdit, "member1", "", "member2")))
}

func TestRoute_SkipsAnUnfollowedThread(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.subscribe(nil, "member1", "member2")
	f.post("member1", "root")
	root := nostr.ID{byte(f.seq)}
	reply := func(author string) []string {
		job := f.post(author, "reply")
		id := nostr.ID{byte(f.seq)}
		column[bool](f, `
WITH e AS (UPDATE ingest.events SET in_thread = true WHERE id = $2)
INSERT INTO ingest.replies VALUES ($1, $2, $3, $3, 1, false, '', 0) RETURNING true`, f.community, id[:], root[:])
		return f.notified(job)
	}
	require.Equal(t, []string{"member1"}, reply("member2"))
	column[bool](f, `
INSERT INTO ingest.read_positions (community_id, channel_id, arrived_at, seq, pubkey, root_id, unfollowed_seq)
SELECT community_id, id, 0, $1, sha256('member1'), $2, $1 FROM ingest.channels RETURNING true`, f.seq, root[:])
	require.Empty(t, reply("member2"))
	require.Equal(t, []string{"member2"}, reply("member1"))
	require.Equal(t, []string{"member1"}, reply("member2"))
}

func TestRoute_QueuesTheMessagesBeyondItsTerms(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.subscribe([]string{"outage"}, "member")
	var text strings.Builder
	for i := range maxTerms + 1 {
		fmt.Fprintf(&text, "w%d ", i)
	}
	job := f.post("author", text.String())
	job.Seqs = append(job.Seqs, f.post("author", "outage").Seqs...)
	require.Empty(t, f.notified(job))
	rest := column[routeArgs](f, `SELECT args FROM workflow.river_job`)
	require.Len(t, rest, 1)
	require.Equal(t, []string{"member"}, f.notified(rest[0]))
}

func TestRoute_ChargesRemindersToTheirBudget(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.subscribe(nil, "member", "visitor")
	job := routeArgs{Community: f.community}
	for _, name := range []string{"unsubscribed", "visitor", "member"} {
		job.Reminders = append(job.Reminders, reminder{nostr.ID{1}, keyOf(name), time.Now()})
	}
	require.Equal(t, []string{"member", "visitor"}, f.notified(job))
	f.budgets.direct.Spend(limit.QuotaOwner{Community: f.community, NonMember: true}, 3600*communityRate, time.Now())
	require.Equal(t, []string{"member"}, f.notified(job))
}
