package ingest_test

import (
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

const (
	accepted     = commonv1.Reason_REASON_UNSPECIFIED
	duplicate    = commonv1.Reason_REASON_DUPLICATE
	invalid      = commonv1.Reason_REASON_INVALID
	restricted   = commonv1.Reason_REASON_RESTRICTED
	blocked      = commonv1.Reason_REASON_BLOCKED
	exists       = commonv1.Reason_REASON_EXISTS
	unsupported  = commonv1.Reason_REASON_UNSUPPORTED
	authRequired = commonv1.Reason_REASON_AUTH_REQUIRED
	overloaded   = commonv1.Reason_REASON_OVERLOADED
	open         = api.AccessOpen
	closed       = api.AccessClosed
)

func TestPublish_ReturnsVerdicts(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	h.awaitBucket()
	one, members := h.createCommunity(r, "one.example", open), h.createCommunity(r, "closed.example", closed)
	c := h.openStream(r)
	alice := func(opts ...nostrtest.Option) *ingestv1.Submission {
		return submitAs(one, event(t, "alice", opts...), "alice")
	}
	raw := func(edit func(string) string) *ingestv1.Submission {
		s := alice(nostrtest.Content("original"))
		s.Raw = []byte(edit(string(s.GetRaw())))
		return s
	}
	kind, channel := nostrtest.Kind, nostrtest.Channel

	note := alice(nostrtest.Content("hello"))
	c.mustAccept(
		note,
		submitAs(one, event(t, "owner", kind(9007), channel("open")), "owner"),
		submitAs(one, event(t, "owner", kind(9007), channel("private"), nostrtest.Tag("private")), "owner"),
		alice(kind(9), channel("open")),
		submitAs(one, event(t, "owner", kind(9), channel("private")), "owner"),
		submitAs(members, event(t, "owner"), "owner"),
		submitAs(one, event(t, "throw-away", kind(1059)), "alice"),
		submitAs(one, event(t, "bob"), "alice", "bob"),
		alice(kind(20001)),
	)
	for _, tc := range []struct {
		name       string
		submission *ingestv1.Submission
		reason     commonv1.Reason
		message    string
	}{
		{"duplicate", note, duplicate, "already have this event"},
		{"no JSON", raw(func(string) string { return "nonsense" }), invalid, ""},
		{"no community", submitAs(0, event(t, "alice"), "alice"), invalid, "no community"},
		{"unauthenticated", submitAs(one, event(t, "alice")), authRequired, "not authenticated"},
		{
			"wrong author", submitAs(one, event(t, "bob"), "alice"), invalid,
			"event pubkey does not match authenticated identity",
		},
		{
			"changed", raw(func(s string) string { return strings.Replace(s, "original", "changed", 1) }), invalid,
			nostr.ErrBadID.Error(),
		},
		{"forged", raw(func(s string) string {
			i := strings.Index(s, `"sig":"`) + 7
			return s[:i] + strings.Repeat("0", 128) + s[i+128:]
		}), invalid, nostr.ErrBadSignature.Error()},
		{
			"too old", alice(nostrtest.CreatedAt(time.Now().Unix() - 1000)), invalid,
			"event timestamp too far from server time (maximum 900 seconds behind)",
		},
		{
			"too large", alice(nostrtest.Content(strings.Repeat("x", 262145))), invalid,
			"content exceeds maximum size of 262144 bytes (got 262145)",
		},
		{"much too large", alice(nostrtest.Content(strings.Repeat("x", 600000))), invalid, ""},
		{"expired", alice(nostrtest.Tag("expiration", "5")), invalid, "event has expired"},
		{"AUTH", alice(kind(22242)), invalid, "AUTH events cannot be submitted"},
		{"relay-only", alice(kind(39000)), restricted, "relay-only kind"},
		{"unsupported command", alice(kind(9011), channel("open")), unsupported, "kind 9011 is not supported"},
		{"unknown channel", alice(kind(9), channel("unknown")), restricted, "not a channel member"},
		{"hidden channel", alice(kind(9), channel("private")), restricted, "not a channel member"},
		{"no channel", alice(kind(9)), invalid, "channel-scoped events must include an h tag"},
		{"existing channel", alice(kind(9007), channel("open")), exists, "channel already exists"},
		{"closed community", submitAs(members, event(t, "alice"), "alice"), restricted, "not a relay member"},
		{"ephemeral, hidden channel", alice(kind(20002), channel("private")), restricted, "not a channel member"},
		{
			"ephemeral, closed community", submitAs(members, event(t, "alice", kind(20001)), "alice"), restricted,
			"not a relay member",
		},
		{
			"too many keys", submitAs(one, event(t, "alice"), strings.Split(strings.Repeat("alice,", 17), ",")[:17]...), invalid,
			"too many authenticated keys",
		},
		{
			"malformed key", func() *ingestv1.Submission {
				s := alice()
				s.Principal.Pubkeys[0] = []byte{1}
				return s
			}(), invalid, "malformed principal",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := c.submit(tc.submission)
			require.Equal(t, tc.reason.String(), got.GetReason().String(), got.GetMessage())
			if tc.message == "" {
				require.NotEmpty(t, got.GetMessage())
			} else {
				require.Equal(t, tc.message, got.GetMessage())
			}
		})
	}
	require.NoError(t, c.stream.CloseSend())
	_, err := c.stream.Recv()
	require.ErrorIs(t, err, io.EOF)
}

// The gateway counts the rest of a response time toward overload, and nothing if a verdict reports no work.
func TestPublish_ReportsItsWork(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	start := time.Now()
	work := c.submit(submitAs(community, event(t, "alice"), "alice")).GetWorkNanos()
	require.Positive(t, work)
	require.Less(t, time.Duration(work), time.Since(start))
}

func TestPublish_AnnouncesEventsInOrder(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	var list []*ingestv1.Submission
	for i := range 200 {
		list = append(list, submitAs(community, event(t, "alice", nostrtest.Content(strconv.Itoa(i))), "alice"))
	}
	for _, v := range c.verdicts(c.send(list...)...) {
		requireVerdict(t, accepted, "", v)
	}
	got := h.stored.await(t, len(list))
	require.Len(t, got, len(list))
	for i, e := range got {
		require.Equal(t, string(list[i].GetRaw()), string(e.GetRaw()), "events must keep the client's order")
		require.EqualValues(t, i+1, e.GetHeader().GetSeq())
	}
}

func TestPublish_RespectsNATSMaxPayload(t *testing.T) {
	t.Parallel()
	const maxPayload = 64 << 10
	h := newHarness(t, bustest.MaxPayload(maxPayload))
	r := h.start("one")
	h.awaitBucket()
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	var list []*ingestv1.Submission
	for i := range 40 {
		list = append(list, submitAs(community,
			event(t, "alice", nostrtest.Content(strconv.Itoa(i)+strings.Repeat("x", 10_000))),
			"alice"))
	}
	for _, v := range c.verdicts(c.send(list...)...) {
		requireVerdict(t, accepted, "", v)
	}
	require.Len(t, h.stored.await(t, len(list)), len(list))

	const largest = maxPayload - 1024 - 384 - (1536 + 384) // minus headroom, envelope and thread summary
	ofSize := func(size int, opts ...nostrtest.Option) *ingestv1.Submission {
		small := len(nostrtest.Raw(event(t, "alice", append(opts, nostrtest.Content(""))...)))
		return submitAs(community, event(t, "alice", append(opts, nostrtest.Content(strings.Repeat("x", size-small)))...),
			"alice")
	}
	for _, v := range c.verdicts(c.send(ofSize(largest+1), ofSize(largest+1, nostrtest.Kind(20001)))...) {
		require.Equal(t, invalid, v.GetReason())
		require.Equal(t, "event exceeds maximum size of 62208 bytes (got 62209)", v.GetMessage())
	}
	c.mustAccept(ofSize(largest))
	h.stored.await(t, len(list)+1)
}

func TestPublish_AnnouncesOnlyThePositionOfAnOversizedCommit(t *testing.T) {
	h := newHarness(t, bustest.MaxPayload(8<<10))
	r := h.start("one", withKey)
	h.awaitBucket()
	community := h.createCommunity(r, "one.example", open)
	h.openStream(r).mustAccept(submitAs(community, event(t, "alice", nostrtest.Kind(nostr.KindCreateChannel),
		nostrtest.Channel("c"), nostrtest.Tag("about", strings.Repeat("x", 4000))), "alice"))
	end := int64(h.count(`SELECT seq FROM commitlog.heads`))
	jobtest.Eventually(t, func() bool {
		h.stored.mu.Lock()
		defer h.stored.mu.Unlock()
		return h.stored.omitted == end
	}, waitTimeout, time.Millisecond)
}

func TestPublish_AppliesPipelinedEventsInOrder(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	alice := func(opts ...nostrtest.Option) *ingestv1.Submission {
		return submitAs(community, event(t, "alice", opts...), "alice")
	}
	now := time.Now().Unix()
	target := event(t, "alice", nostrtest.Content("target"))
	profile := func(i int64) *ingestv1.Submission {
		return alice(nostrtest.Kind(0), nostrtest.Content("{}"), nostrtest.CreatedAt(now+i))
	}
	refs := c.send(
		alice(nostrtest.Kind(9), nostrtest.Channel("c"), nostrtest.Content("too early")),
		alice(nostrtest.Kind(9007), nostrtest.Channel("c")),
		alice(nostrtest.Kind(9), nostrtest.Channel("c"), nostrtest.Content("in time")),
		submitAs(community, target, "alice"),
		alice(nostrtest.Kind(5), nostrtest.Tag("e", target.ID.String())),
		submitAs(community, target, "alice"),
		profile(1), profile(2), profile(3), profile(0),
	)
	var got []string
	for _, v := range c.verdicts(refs...) {
		got = append(got, v.GetReason().String()[len("REASON_"):])
	}
	require.Equal(t, []string{
		"RESTRICTED", "UNSPECIFIED", "UNSPECIFIED",
		"UNSPECIFIED", "UNSPECIFIED", "BLOCKED",
		"UNSPECIFIED", "UNSPECIFIED", "UNSPECIFIED", "DUPLICATE",
	}, got)
	require.Equal(t, 4, h.count(`SELECT count(*) FROM ingest.events`), "channel, message, deletion, profile")
}

func TestPublish_DeliversEphemeralEventsWithoutStoring(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	h.awaitBucket()
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	c.mustAccept(submitAs(community, event(t, "alice", nostrtest.Kind(9007), nostrtest.Channel("c")), "alice"))
	typing := submitAs(community, event(t, "alice", nostrtest.Kind(20002), nostrtest.Channel("c")), "alice")
	presence := submitAs(community, event(t, "alice", nostrtest.Kind(20001)), "alice")
	for _, v := range c.verdicts(c.send(typing, presence)...) {
		requireVerdict(t, accepted, "", v)
	}
	l := h.unstored
	byRaw := map[string]*commonv1.Header{}
	for _, e := range l.await(t, 2) {
		byRaw[string(e.GetRaw())] = e.GetHeader()
	}
	require.Zero(t, byRaw[string(typing.GetRaw())].GetSeq())
	require.Equal(t, "c", byRaw[string(typing.GetRaw())].GetChannel())
	require.EqualValues(t, h.count(`SELECT acl_version FROM ingest.channels`),
		byRaw[string(typing.GetRaw())].GetChannelAclVersion())
	require.EqualValues(t, 1, byRaw[string(presence.GetRaw())].GetCommunityAclVersion())
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.events`), "only the channel")

	h.nats.Stop(t)
	// Ephemeral events are accepted until the replica notices that its connection has closed.
	away := submitAs(community, event(t, "alice", nostrtest.Kind(20001), nostrtest.Content("away")), "alice")
	got := c.submit(away)
	for deadline := time.Now().Add(time.Minute); got.GetReason() == accepted && time.Now().Before(deadline); {
		got = c.submit(away)
	}
	requireVerdict(t, overloaded, "cannot deliver events at the moment, try again", got)
}

func TestPublish_RejectsTooManySubmissions(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	c := h.openStream(r)
	list := make([]*ingestv1.Submission, 257)
	for i := range list {
		list[i] = &ingestv1.Submission{}
	}
	c.send(list...)
	_, err := c.stream.Recv()
	require.Equal(t, codes.InvalidArgument, status.Code(err), err)
}

func TestPublish_AcceptsMoreEventsThanStreamWindow(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one", func(o *options) { o.cfg.StreamWindow = 4 })
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	var refs []uint64
	for i := range 40 {
		refs = append(refs, c.send(submitAs(community, event(t, "alice", nostrtest.Content(strconv.Itoa(i))), "alice"))...)
	}
	for _, v := range c.verdicts(refs...) {
		requireVerdict(t, accepted, "", v)
	}
}
