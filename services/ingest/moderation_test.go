package ingest_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// manage calls a NIP-86 method.
func manage(t *testing.T, c api.Client, method string, params ...any) (api.ManagementResult, error) {
	t.Helper()
	body, err := json.Marshal(map[string]any{"method": method, "params": params})
	require.NoError(t, err)
	return api.ApplyManagement.Call(t.Context(), c, body)
}

func TestManage_AppliesEachChange(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	bob := nostrtest.PubKey("bob")
	note := event(t, "bob", nostrtest.Content("1"))
	c.mustAccept(submitAs(community, note, "bob"))
	var called []string
	apply := func(method string, params ...any) {
		t.Helper()
		result, err := manage(t, r.as(community, "owner"), method, params...)
		require.NoError(t, err, method)
		require.Equal(t, api.ManagementResult{Result: json.RawMessage("true")}, result)
		called = append(called, method)
	}

	apply("banpubkey", bob, "spam")
	require.Equal(t, 2, h.aclVersion(community))
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.banned_pubkeys WHERE reason = 'spam'`))
	requireVerdict(t, commonv1.Reason_REASON_BLOCKED, "you are banned from this community",
		c.submit(submitAs(community, event(t, "bob"), "bob")))
	h.awaitBucket()
	requireVerdict(t, commonv1.Reason_REASON_BLOCKED, "you are banned from this community",
		c.submit(submitAs(community, event(t, "bob", nostrtest.Kind(20001)), "bob")))
	apply("allowpubkey", bob, nil)
	c.mustAccept(submitAs(community, event(t, "bob", nostrtest.Content("2")), "bob"))

	apply("banevent", note.ID, "off topic")
	requireVerdict(t, commonv1.Reason_REASON_BLOCKED, "event was removed by a moderator",
		c.submit(submitAs(community, note, "bob")))
	require.Equal(t, 1, h.count(`SELECT count(*) FROM workflow.live_events`))

	for _, text := range []string{"192.0.2.77/24", "::ffff:192.0.2.1/120", "192.0.2.0/24"} {
		apply("blockip", text)
	}
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.blocked_networks WHERE network = '192.0.2.0/24'`))

	apply("assignrole", bob, "guest", "contractor")
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.community_members WHERE role = 'guest'`))
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.moderation_actions WHERE reason = 'contractor'`))
	apply("unbanpubkey", bob)
	apply("unallowpubkey", bob)
	apply("allowevent", note.ID)
	apply("unblockip", "192.0.2.0/24")
	apply("changerelayname", "Team")
	apply("changerelaydescription", "All of us")
	apply("changerelayicon", "https://one.example/i.png")
	apply("changerelayicon", "")
	apply("allowkind", 1)
	apply("changerelayminpow", 64)
	require.Equal(t, 1, h.count(`
	SELECT count(*) FROM ingest.communities
	WHERE name = 'Team' AND description = 'All of us' AND icon = '' AND min_pow = 64`))
	require.Zero(t, h.count(`SELECT count(*) FROM ingest.blocked_networks`))
	requireVerdict(t, commonv1.Reason_REASON_RESTRICTED, "kind 7 is not accepted here",
		c.submit(submitAs(community, event(t, "bob", nostrtest.Kind(7)), "bob")))
	require.Equal(t, commonv1.Reason_REASON_POW, c.submit(submitAs(community, note, "bob")).GetReason())
	apply("changerelayminpow", 0)
	apply("disallowkind", 1)
	c.mustAccept(submitAs(community, event(t, "bob", nostrtest.Kind(7)), "bob"))
	require.Subset(t, called, api.ManagementChanges())
}

func TestManage_ReportsOwnerOfRemovedAgent(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", closed)
	require.NoError(t, r.putMember(t.Context(), "one.example", "bob", "member"))
	agent, bob := nostrtest.PubKey("agent"), nostrtest.PubKey("bob")
	_, err := h.admin.Exec(t.Context(),
		`INSERT INTO ingest.agents (community_id, pubkey, owner) VALUES ($1, $2, $3)`,
		community, agent[:], bob[:])
	require.NoError(t, err)
	result, err := manage(t, r.as(community, "owner"), "unallowpubkey", agent)
	require.NoError(t, err)
	require.Equal(t, &bob, result.AdmittedBy)
}

func TestManage_RejectsInvalidRequests(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	owner := r.as(community, "owner")
	bob := nostrtest.PubKey("bob").String()
	for _, c := range []struct {
		method string
		params []any
		want   string
	}{
		{"createrole", []any{1}, "unknown method"},
		{"banpubkey", nil, "requires a parameter"},
		{"banpubkey", []any{7}, "must be a string"},
		{"banpubkey", []any{nil}, "must be a string"},
		{"banpubkey", []any{strings.ToUpper(bob)}, "hexadecimal"},
		{"banpubkey", []any{bob, 7}, "must be a string"},
		{"banpubkey", []any{bob, strings.Repeat("x", 1025)}, "reason must be text"},
		{"banevent", []any{bob[:62]}, "hexadecimal"},
		{"assignrole", []any{bob}, "requires a key and a role"},
		{"assignrole", []any{bob, 7}, "must be a string"},
		{"assignrole", []any{bob, "king"}, "role"},
		{"allowkind", []any{"1"}, "a kind must be a number"},
		{"allowkind", []any{65536}, "from 0 to 65535"},
		{"allowkind", []any{-1}, "from 0 to 65535"},
		{"blockip", []any{"203.0.113.0/24"}, "your own address"},
		{"blockip", []any{"192.0.2"}, "an IP address or network"},
		{"blockip", []any{"fe80::1%eth0"}, "an IP address or network"},
		{"blockip", []any{"::ffff:0.0.0.0/90"}, "an IP address or network"},
		{"blockip", []any{"::/0"}, "/0"},
		{"changerelayname", []any{strings.Repeat("x", 257)}, "at most 256 bytes"},
		{"changerelaydescription", []any{"a\x00"}, "must be text"},
		{"changerelaydescription", []any{strings.Repeat("x", 4097)}, "at most 4096 bytes"},
		{"changerelayicon", []any{"javascript:alert(1)"}, "icon must be"},
		{"changerelayicon", []any{"https://x/" + strings.Repeat("x", 2048)}, "icon must be"},
		{"changerelayminpow", []any{65}, "from 0 to 64"},
	} {
		_, err := manage(t, owner, c.method, c.params...)
		require.Equal(t, fault.Invalid, fault.ReasonOf(err), c.method)
		require.ErrorContains(t, err, c.want, c.method)
	}
	_, err := manage(t, r.as(community, "bob"), "changerelayname", "x")
	requireCode(t, errcode.ModeratorRequired, err)
	_, err = manage(t, owner, "banpubkey", nostrtest.PubKey("owner"))
	require.Equal(t, fault.Restricted, fault.ReasonOf(err))
	require.Zero(t, h.count(`SELECT count(*) FROM ingest.moderation_actions`))
}

func TestConsumeToken_RejectsReplayOnAnotherReplica(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	one, two := h.start("one"), h.start("two")
	community := h.createCommunity(one, "one.example", open)
	id := make([]byte, 32)
	token := func(in time.Duration) *ingestv1.ConsumeTokenRequest {
		return &ingestv1.ConsumeTokenRequest{
			Community: int64(community), EventId: id, ExpiresAt: timestamppb.New(time.Now().Add(in)),
		}
	}
	_, err := one.tokens.ConsumeToken(t.Context(), token(time.Minute))
	require.NoError(t, err)
	_, err = two.tokens.ConsumeToken(t.Context(), token(time.Minute))
	require.Equal(t, codes.PermissionDenied, status.Code(err), err)
	require.ErrorContains(t, err, "token was already used")

	for _, req := range []*ingestv1.ConsumeTokenRequest{
		{Community: int64(community), EventId: id},
		{Community: int64(community), EventId: id[:5], ExpiresAt: timestamppb.Now()},
		token(2 * time.Hour),
	} {
		_, err := one.tokens.ConsumeToken(t.Context(), req)
		require.Equal(t, codes.InvalidArgument, status.Code(err), err)
	}
	elsewhere := token(time.Minute)
	elsewhere.Community = 999
	_, err = one.tokens.ConsumeToken(t.Context(), elsewhere)
	require.Equal(t, codes.NotFound, status.Code(err), err)
}

// A gateway repeats a call whose response was lost.
func TestConsumeToken_AcceptsRetryOfSameRequest(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	const operator = 0
	for _, community := range []int64{int64(h.createCommunity(r, "one.example", open)), operator} {
		consume := func(requestID string) error {
			_, err := r.tokens.ConsumeToken(t.Context(), &ingestv1.ConsumeTokenRequest{
				Community: community, EventId: make([]byte, 32), RequestId: requestID,
				ExpiresAt: timestamppb.New(time.Now().Add(time.Minute)),
			})
			return err
		}
		first := strings.Repeat("x", 64)
		require.ErrorContains(t, consume(first+"x"), "request_id is too long")
		require.NoError(t, consume(first))
		require.NoError(t, consume(first))
		require.Equal(t, codes.PermissionDenied, status.Code(consume("second")))
		require.Equal(t, codes.PermissionDenied, status.Code(consume("")))
	}
}

// The user has more events than one transaction deletes.
func TestVanish_FinishesInBackground(t *testing.T) {
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	at := time.Now().Unix()
	list := make([]*ingestv1.Submission, 0, 250)
	var refs []uint64
	for i := range 520 {
		list = append(list, submitAs(community,
			event(t, "alice", nostrtest.Content(strings.Repeat("x", i+1)), nostrtest.CreatedAt(at)), "alice"))
		if len(list) == cap(list) || i == 519 {
			refs, list = append(refs, c.send(list...)...), list[:0]
		}
	}
	for _, v := range c.verdicts(refs...) {
		requireVerdict(t, commonv1.Reason_REASON_UNSPECIFIED, "", v)
	}
	c.mustAccept(submitAs(community, event(t, "alice", nostrtest.Kind(62), nostrtest.CreatedAt(at),
		nostrtest.Tag("relay", "ws://one.example")), "alice"))
	alice := nostrtest.PubKey("alice")
	require.Equal(t, 1, h.count(`
SELECT count(*) FROM commitlog.purges WHERE consumer = 'search' AND community_id = $1 AND pubkey = $2 AND until = $3`,
		community, alice[:], at))
	require.LessOrEqual(t, h.count(`SELECT count(*) FROM ingest.events`), 520-events.ErasePage+1)
	jobtest.Eventually(t, func() bool { return h.count(`SELECT count(*) FROM ingest.events`) == 1 }, waitTimeout,
		10*time.Millisecond)
	requireVerdict(t, commonv1.Reason_REASON_BLOCKED, "event is covered by a request to vanish",
		c.submit(submitAs(community, event(t, "alice", nostrtest.Content("x"), nostrtest.CreatedAt(at)), "alice")))
}

func TestPublish_AcceptsProtectedEventOnlyFromAuthor(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	protected := event(t, "alice", nostrtest.Tag("-"))
	requireVerdict(t, commonv1.Reason_REASON_AUTH_REQUIRED, "this event may only be published by its author",
		c.submit(submitAs(community, protected, "bob")))
	c.mustAccept(submitAs(community, protected, "alice"))
	repost := event(t, "bob", nostrtest.Kind(6), nostrtest.Content(string(nostrtest.Raw(protected))))
	requireVerdict(t, commonv1.Reason_REASON_INVALID, "reposts must not embed a protected event",
		c.submit(submitAs(community, repost, "bob")))
}

// A replay can make the attacker the signer's owner, so no outage may allow one.
func TestConsumeToken_RejectsReplayDuringNATSOutage(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	one, two := h.start("one"), h.start("two")
	req := &ingestv1.ConsumeTokenRequest{
		Community: int64(h.createCommunity(one, "one.example", open)), EventId: make([]byte, 32),
		ExpiresAt: timestamppb.New(time.Now().Add(2 * time.Minute)),
	}
	_, err := one.tokens.ConsumeToken(t.Context(), req)
	require.NoError(t, err)
	h.nats.Stop(t)
	_, err = two.tokens.ConsumeToken(t.Context(), req)
	require.ErrorContains(t, err, "token was already used")
}

// The gateway refuses a banned key first, so the access matrix cannot see these checks. They decide if the ban
// commits while the request is on its way.
func TestPrivilegedRoutes_RefuseABannedOwner(t *testing.T) {
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	require.NoError(t, r.putMember(t.Context(), "one.example", "banned", "owner"))
	banned := nostrtest.PubKey("banned")
	_, err := h.admin.Exec(t.Context(),
		`INSERT INTO ingest.banned_pubkeys (community_id, pubkey, decided_by) VALUES ($1, $2, $2)`, community, banned[:])
	require.NoError(t, err)
	checked := 0
	for _, route := range api.Routes() {
		path, reads := strings.CutPrefix(route.Pattern, "GET ")
		privileged := route.Caller == api.Owner || route.Caller == api.Moderator
		if route.Service != api.Ingest || !privileged || !reads || strings.Contains(path, "{") {
			continue
		}
		checked++
		t.Run(path, func(t *testing.T) {
			request := api.Request{Route: route, Path: path}
			err := r.as(community, "owner").Send(t.Context(), request, new(any))
			require.NotEqual(t, fault.Restricted, fault.ReasonOf(err), err)
			err = r.as(community, "banned").Send(t.Context(), request, new(any))
			require.Equal(t, fault.Restricted, fault.ReasonOf(err), err)
		})
	}
	require.NotZero(t, checked)

	archive := func(owner string) error {
		_, err := api.ArchiveCommunity.Call(t.Context(), r.operator,
			api.OwnedRef{CommunityRef: api.CommunityRef{Host: "one.example"}, Owner: nostrtest.PubKey(owner).String()})
		return err
	}
	require.Equal(t, fault.NotFound, fault.ReasonOf(archive("banned")), "an operator cannot act for a banned owner")
	require.NoError(t, archive("owner"))
}
