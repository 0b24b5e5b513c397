package ingest_test

import (
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/testkit/faultproxy"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// proxyPostgres sends a replica's database connections through a proxy.
func proxyPostgres(tb testing.TB) (*faultproxy.Proxy, option) {
	tb.Helper()
	direct, err := pgx.ParseConfig(pgtest.URL(tb))
	require.NoError(tb, err)
	target := net.JoinHostPort(direct.Host, strconv.Itoa(int(direct.Port)))
	if filepath.IsAbs(direct.Host) {
		target = filepath.Join(direct.Host, ".s.PGSQL."+strconv.Itoa(int(direct.Port)))
	}
	proxy := faultproxy.New(tb, target)
	viaProxy := url.URL{
		Scheme: "postgres", User: url.UserPassword(direct.User, direct.Password), Host: proxy.Addr(),
		Path: direct.Database, RawQuery: "sslmode=disable",
	}
	return proxy, func(o *options) { o.db.URL = config.NewSecret(viaProxy.String()) }
}

// notes returns n distinct submissions.
func notes(tb testing.TB, community tenant.ID, author, text string, n int) []*ingestv1.Submission {
	tb.Helper()
	list := make([]*ingestv1.Submission, n)
	for i := range list {
		list[i] = submitAs(community, event(tb, author, nostrtest.Content(text+strconv.Itoa(i))), author)
	}
	return list
}

// requireOnce checks that exactly these submissions were published, each once.
func requireOnce(tb testing.TB, got []*commonv1.Envelope, want ...*ingestv1.Submission) {
	tb.Helper()
	raw := func(n int, at func(int) []byte) []string {
		list := make([]string, n)
		for i := range list {
			list[i] = string(at(i))
		}
		return list
	}
	require.ElementsMatch(tb,
		raw(len(want), func(i int) []byte { return want[i].GetRaw() }),
		raw(len(got), func(i int) []byte { return got[i].GetRaw() }))
}

func TestPublish_RecoversFromPostgresOutages(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	proxy, viaProxy := proxyPostgres(t)
	other := h.start("other") // bypasses the proxy
	community := h.createCommunity(other, "one.example", open)
	proxy.Cut()
	r := h.start("one", viaProxy)
	c := h.openStream(r)
	list := notes(t, community, "alice", "note ", 10)

	for _, v := range c.verdicts(c.send(list...)...) {
		requireVerdict(t, overloaded, "cannot store events at the moment, try again", v)
	}
	requireCode(t, errcode.Unavailable, r.putMember(t.Context(), "one.example", "alice", "member"))

	proxy.Heal()
	for _, v := range c.verdicts(c.send(list...)...) {
		requireVerdict(t, accepted, "", v)
	}
	// A pool full of dead idle connections must not fail an event.
	for i := range 5 {
		r.fillPool(t)
		proxy.Reset()
		requireVerdict(t, accepted, "", c.submit(notes(t, community, "alice", "after reset "+strconv.Itoa(i), 1)[0]))
	}

	proxy.Cut()
	requireVerdict(t, overloaded, "cannot store events at the moment, try again",
		c.submit(notes(t, community, "alice", "lost ", 1)[0]))
	proxy.Heal()
	requireVerdict(t, duplicate, "already have this event", c.submit(list[0]))
}

func TestPublish_TimesOutWhenPostgresHangs(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	proxy, viaProxy := proxyPostgres(t)
	r := h.start("one", viaProxy)
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	c.mustAccept(notes(t, community, "alice", "before ", 1)...)
	proxy.Blackhole()
	stuck := notes(t, community, "alice", "stuck ", 1)[0]
	requireVerdict(t, overloaded, "cannot store events at the moment, try again", c.submit(stuck))
	proxy.Heal()
	c.mustAccept(notes(t, community, "alice", "after ", 1)...)
}

func TestPublish_AcceptsEventsDuringNATSOutages(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.nats.Stop(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	c := h.openStream(r)
	list := notes(t, community, "alice", "without NATS ", 200) // more commits than the publisher can queue
	c.mustAccept(list...)
	require.Equal(t, len(list), h.count(`SELECT count(*) FROM ingest.events`))
}

func TestDrain_PublishesAllAcceptedEvents(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	h.awaitBucket()
	c := h.openStream(r)
	list := notes(t, community, "alice", "note ", 200)
	c.mustAccept(list[0])
	refs := c.send(list[1:]...)
	require.NoError(t, r.stop(true))

	// Each submission is accepted, rejected as retryable, or cut off by the end of the stream.
	stored := 1
	for {
		resp, err := c.stream.Recv()
		if err != nil {
			require.Equal(t, codes.Unavailable, status.Code(err), err)
			break
		}
		for _, v := range resp.GetVerdicts() {
			require.Contains(t, refs, v.GetRef())
			if v.GetReason() == accepted {
				stored++
			} else {
				require.Equal(t, overloaded, v.GetReason())
			}
		}
	}
	require.Equal(t, stored, h.count(`SELECT count(*) FROM ingest.events`))
	require.Len(t, h.published(), stored)
}

func TestPublish_RetryAfterBrokenStreamStoresOnce(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	list := notes(t, community, "alice", "note ", 50)
	c := h.openStream(r)
	c.mustAccept(list[0])
	c.send(list[1:]...)
	require.NoError(t, r.stop(false))
	stored := h.count(`SELECT count(*) FROM ingest.events`)

	again := h.start("two")
	c = h.openStream(again)
	duplicates := 0
	for _, v := range c.verdicts(c.send(list...)...) {
		if v.GetReason() == duplicate {
			duplicates++
		} else {
			requireVerdict(t, accepted, "", v)
		}
	}
	require.Equal(t, stored, duplicates)
	require.Equal(t, len(list), h.count(`SELECT count(*) FROM ingest.events`))
	requireOnce(t, h.published(), list...)
}

func TestPublish_DatabaseErrorRejectsOnlyOffendingEvents(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	community := h.createCommunity(r, "one.example", open)
	_, err := h.admin.Exec(t.Context(),
		`ALTER TABLE ingest.events ADD CONSTRAINT no_poison CHECK (encode(body, 'escape') NOT LIKE '%poison%')`)
	require.NoError(t, err)
	good, bad := notes(t, community, "alice", "note ", 60), notes(t, community, "bob", "poison ", 3)
	list := append(append(append(append([]*ingestv1.Submission{}, good[:20]...), bad[:2]...), good[20:]...), bad[2])
	c := h.openStream(r)
	for i, v := range c.verdicts(c.send(list...)...) {
		if i == 20 || i == 21 || i == len(list)-1 {
			require.Equal(t, commonv1.Reason_REASON_INTERNAL, v.GetReason())
			require.Regexp(t, `^internal \(ref [0-9a-f]{8}\)$`, v.GetMessage())
		} else {
			requireVerdict(t, accepted, "", v)
		}
	}
	requireOnce(t, h.published(), good...)
}
