package search

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
)

func TestResolveName(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	key := nostrtest.PubKey
	community := db.Community(t, "closed", key("alice"), key("bob"), key("carol"), key("dave"), key("erin"),
		key("frank"), key("gus"))
	other := db.Community(t, "open", key("mallory"))
	archived := db.Community(t, "open", key("olga"))
	db.Ban(t, community, key("dave"))
	gus, dave := key("gus"), key("dave")
	db.Exec(t, `INSERT INTO ingest.agents (community_id, pubkey, owner) VALUES ($1, $2, $3)`, int64(community),
		gus[:], dave[:])
	for i, name := range []string{"alice", "bob", "carol", "dave", "erin", "frank"} {
		member := key(name)
		db.Exec(t, `UPDATE ingest.community_members SET added_at = to_timestamp($3) WHERE community_id = $1 AND pubkey = $2`,
			int64(community), member[:], 1000+i)
	}
	profile := func(community tenant.ID, name, content string) {
		t.Helper()
		e := nostrtest.Event(t, name, nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(content))
		db.Insert(t, community, e)
		require.NoError(t, s.store.Index(t.Context(), community, "", e))
	}
	profile(community, "alice", `{"about":"not bob@acme.example","nip05":"Alice@ACME.example"}`)
	profile(community, "bob", `{"name":"Bob","nip05":"bob@acme.example"}`)
	profile(community, "carol", `{"nip05":"bob@acme.example"}`)
	profile(community, "dave", `{"nip05":"dave@acme.example"}`)
	profile(community, "erin", `erin@acme.example`)
	profile(community, "frank", `{"nip05":"_@acme.example:3000"}`)
	profile(community, "gus", `{"nip05":"gus@acme.example"}`)
	profile(community, "nonmember", `{"nip05":"nonmember@acme.example"}`)
	profile(archived, "olga", `{"nip05":"olga@acme.example"}`)
	resolve := func(name string) (*searchv1.ResolveNameResponse, error) {
		return c.ResolveName(t.Context(),
			&searchv1.ResolveNameRequest{Community: int64(archived), Host: "acme.example", Name: name})
	}
	olga, err := resolve("olga")
	require.NoError(t, err)
	require.NotEmpty(t, olga.GetPubkey())
	db.Exec(t, `UPDATE ingest.communities SET archived_at = now() WHERE id = $1`, int64(archived))
	olga, err = resolve("olga")
	missing, missingErr := resolve("unknown")
	require.Equal(t, missing.GetPubkey(), olga.GetPubkey())
	require.Equal(t, fault.ReasonOf(missingErr), fault.ReasonOf(err))
	profile(other, "mallory", `{"nip05":"mallory@acme.example"}`)

	for i, tt := range []struct{ name, host, want string }{
		{"alice", "acme.example", "alice"},
		{"bob", "acme.example", "bob"}, // bob joined before carol
		{"dave", "acme.example", ""},   // banned
		{"gus", "acme.example", ""},    // owner is banned
		{"erin", "acme.example", ""},   // profile is not JSON
		{"_", "acme.example:3000", "frank"},
		{"_", "acme.example", ""},
		{"alice", "acme.example:3000", "alice"},
		{"alice", "other.example", ""},
		{"nonmember", "acme.example", ""},
		{"mallory", "acme.example", ""}, // member of another community
		{"unknown", "acme.example", ""},
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			resp, err := c.ResolveName(t.Context(),
				&searchv1.ResolveNameRequest{Community: int64(community), Name: tt.name, Host: tt.host})
			if tt.want == "" {
				require.Equal(t, fault.NotFound, fault.ReasonOf(err))
				return
			}
			require.NoError(t, err)
			want := key(tt.want)
			require.Equal(t, want[:], resp.GetPubkey())
		})
	}
	for _, name := range []string{"", "Alice", "a b", "a@b", "é"} {
		_, err := c.ResolveName(t.Context(),
			&searchv1.ResolveNameRequest{Community: int64(community), Name: name, Host: "acme.example"})
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), name)
	}
}

// A profile stays in the table and in the index until a background job erases it.
func TestResolveName_IgnoresVanishedProfiles(t *testing.T) {
	s, db := newService(t, testConfig())
	community := db.Community(t, "closed", nostrtest.PubKey("alice"))
	profile := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindMetadata),
		nostrtest.Content(`{"nip05":"alice@acme.example"}`))
	db.Insert(t, community, profile)
	require.NoError(t, s.store.Index(t.Context(), community, "", profile))
	request := &searchv1.ResolveNameRequest{Community: int64(community), Host: "acme.example", Name: "alice"}
	_, err := s.ResolveName(t.Context(), request)
	require.NoError(t, err)

	db.Vanish(t, community, profile.PubKey, profile.CreatedAt)
	_, err = s.ResolveName(t.Context(), request)
	require.Equal(t, fault.NotFound, fault.ReasonOf(err))
}

// A member keeps their name despite many non-member profiles that use it. An expired ban has no
// effect.
func TestResolveName_IgnoresNonMembers(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	bob := nostrtest.PubKey("bob")
	community := db.Community(t, "open", bob)
	db.Exec(t, `INSERT INTO ingest.banned_pubkeys (community_id, pubkey, decided_by, expires_at)
		VALUES ($1, $2, $2, now() - interval '1 minute')`,
		int64(community), bob[:])
	const nonMembers = 600
	var events []*nostr.Event
	for i := range nonMembers + 1 {
		author := "bob"
		if i < nonMembers {
			author = "non-member " + strconv.Itoa(i)
		}
		e := nostrtest.Event(t, author, nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"nip05":"bob@acme.example"}`))
		events = append(events, e)
	}
	db.Insert(t, community, events...)
	require.NoError(t, s.store.Index(t.Context(), community, "", events...))
	resp, err := c.ResolveName(t.Context(),
		&searchv1.ResolveNameRequest{Community: int64(community), Name: "bob", Host: "acme.example"})
	require.NoError(t, err)
	require.Equal(t, bob[:], resp.GetPubkey())
}

// The lookup has its own short timeout because non-members can make it arbitrarily expensive.
func TestResolveName_TimesOut(t *testing.T) {
	pc := pgtest.Config(t)
	pc.Role, pc.StatementTimeout, pc.LockTimeout = Role, 0, 0
	pool, err := postgres.NewPool(t.Context(), pc, postgres.PoolOptions{ReadOnly: true})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	cfg := testConfig()
	cfg.QueryTimeout = time.Hour // the test hangs if this timeout applies
	s, err := New(cfg, Deps{DB: pool})
	require.NoError(t, err)
	c, community := serve(t, s), fixture.New(t.Context(), pgtest.New(t)).Community(t, "open")
	lock, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	_, err = lock.Exec(t.Context(), `LOCK TABLE ingest.community_members IN ACCESS EXCLUSIVE MODE`)
	require.NoError(t, err)
	_, err = c.ResolveName(t.Context(),
		&searchv1.ResolveNameRequest{Community: int64(community), Name: "alice", Host: "one.example"})
	require.Equal(t, fault.Timeout, fault.ReasonOf(err))
	require.NoError(t, lock.Rollback(t.Context()))
	_, err = c.ResolveName(t.Context(),
		&searchv1.ResolveNameRequest{Community: int64(community), Name: "alice", Host: "one.example"})
	require.Equal(t, fault.NotFound, fault.ReasonOf(err))
}

// The index may still have the term of an earlier profile.
func TestHasIdentifier_ComparesTheWholeIdentifier(t *testing.T) {
	for content, want := range map[string]bool{
		`{"nip05":"alice@acme.example"}`:           true,
		`{"nip05":"bob@acme.example"}`:             false,
		`{"nip05":"alice@other.example"}`:          false,
		`{"nip05":"alice@acme.example","nip05":1}`: false,
	} {
		require.Equal(t, want, hasIdentifier(&nostr.Event{Content: content}, "alice", "acme.example"), content)
	}
}
