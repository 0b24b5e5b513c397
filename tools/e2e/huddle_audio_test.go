package e2e_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"strconv"
	"testing"
	"uuid"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
	"github.com/apiary-relay/apiary/tools/internal/huddleclient"
)

func mustJoin(t *testing.T, cfg huddleclient.Config) *huddleclient.Conn {
	t.Helper()
	conn, err := huddleclient.Join(deadline(t), cfg)
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	return conn
}

// huddleFixture is a huddle that alice has started in a private channel of the open community.
type huddleFixture struct {
	*testing.T
	c          *e2e.Cluster
	alice      *e2e.Client
	parent, id string
}

// newHuddle also adds the named users to the parent channel.
func newHuddle(t *testing.T, c *e2e.Cluster, members ...string) *huddleFixture {
	t.Helper()
	f := &huddleFixture{T: t, c: c, alice: e2e.Dial(t, c.Gateway(0), user(t, "alice")), parent: uuid.New().String()}
	f.command(nostr.KindCreateChannel, f.parent, nostrtest.Tag("name", "parent"), nostrtest.Tag("private"))
	for _, name := range members {
		f.command(nostr.KindPutUser, f.parent, pTag(user(t, name)))
	}
	f.id = startHuddle(f.alice, f.parent)
	return f
}

func (f *huddleFixture) command(k nostr.Kind, h string, opts ...nostrtest.Option) {
	f.alice.MustPublish(append(opts, nostrtest.Kind(k), nostrtest.Channel(h), unique())...)
}

func (f *huddleFixture) config(name string, gateway int) huddleclient.Config {
	relay := via(f.c.Gateway(gateway), "ws://localhost")
	relay.Key = nostrtest.Key(user(f.T, name))
	return huddleclient.Config{Relay: relay, Channel: f.id, Parent: f.parent, Version: 3}
}

func (f *huddleFixture) join(name string, gateway int) *huddleclient.Conn {
	f.Helper()
	return mustJoin(f.T, f.config(name, gateway))
}

func (f *huddleFixture) peer(name string, index byte) huddleclient.Peer {
	return huddleclient.Peer{PubKey: nostrtest.PubKey(user(f.T, name)).String(), Index: index}
}

// next returns the next message, which must have the given type.
func (f *huddleFixture) next(conn *huddleclient.Conn, typ string) huddleclient.Message {
	f.Helper()
	defer jobtest.Await(f)()
	m, err := conn.Next(deadline(f.T))
	require.NoError(f, err)
	require.Equal(f, typ, m.Type)
	require.Zero(f, conn.Gaps)
	return m
}

// say requires a frame from speaker to be the next message of each listener.
func (f *huddleFixture) say(speaker *huddleclient.Conn, listeners ...*huddleclient.Conn) {
	f.Helper()
	frame := []byte(rand.Text())
	require.NoError(f, speaker.Send(deadline(f.T), frame))
	for _, listener := range listeners {
		m := f.next(listener, huddleclient.Audio)
		require.Equal(f, frame, m.Frame)
		require.Equal(f, speaker.Welcome.Peer, m.Peer)
	}
}

func (f *huddleFixture) refusal(err error) huddleclient.Refusal {
	f.Helper()
	refused, ok := errors.AsType[*huddleclient.RefusedError](err)
	require.True(f, ok, "not a refusal: %v", err)
	return refused.Refusal
}

func (f *huddleFixture) refused(cfg huddleclient.Config) huddleclient.Refusal {
	f.Helper()
	conn, err := huddleclient.Join(deadline(f.T), cfg)
	if err == nil {
		conn.Close()
	}
	return f.refusal(err)
}

// ejected requires the next message to be an error that ends the connection, and returns its code.
func (f *huddleFixture) ejected(conn *huddleclient.Conn) string {
	f.Helper()
	defer jobtest.Await(f)()
	_, err := conn.Next(deadline(f.T))
	code := f.refusal(err).Code
	_, err = conn.Next(deadline(f.T))
	require.Equal(f, websocket.StatusPolicyViolation, websocket.CloseStatus(err))
	return code
}

func (f *huddleFixture) subscribe() *e2e.Sub {
	filter := inChannel(f.parent)
	filter.Kinds = []nostr.Kind{nostr.KindHuddleJoined, nostr.KindHuddleLeft, nostr.KindHuddleEnded}
	return f.alice.Subscribe(filter)
}

func testHuddleAudio(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newHuddle(t, c, "bob", "carol")
	events := f.subscribe()
	alice := f.join("alice", 0)
	require.Equal(t, uint64(1), alice.Welcome.Revision)
	require.Equal(t, f.peer("alice", 0), alice.Welcome.Peer)
	bob := f.join("bob", 1)
	both := []huddleclient.Peer{f.peer("alice", 0), f.peer("bob", 1)}
	for _, m := range []huddleclient.Message{bob.Welcome, f.next(alice, "joined")} {
		require.Equal(t, uint64(2), m.Revision)
		require.Equal(t, both[1], m.Peer)
		require.Equal(t, both, m.Peers)
	}
	carol := f.join("carol", 1)
	f.next(alice, "joined")
	f.next(bob, "joined")
	// An echo would arrive in place of the next speaker's frame.
	f.say(alice, bob, carol)
	f.say(bob, alice, carol)
	f.say(carol, alice, bob)

	require.NoError(t, bob.SendJSON(deadline(t), map[string]string{"type": "leave"}))
	_, err := bob.Next(deadline(t))
	require.Equal(t, websocket.StatusNormalClosure, websocket.CloseStatus(err))
	require.Equal(t, f.peer("bob", 1), f.next(alice, "left").Peer)
	f.next(carol, "left")
	require.Equal(t, uint64(1), nextLifecycle(t, events, nostr.KindHuddleJoined, "alice").Revision)
	joined := nextLifecycle(t, events, nostr.KindHuddleJoined, "bob")
	nextLifecycle(t, events, nostr.KindHuddleJoined, "carol")
	require.True(t, uuids.Valid(joined.Admission))
	require.Equal(t, huddleContent{f.id, 4, joined.Admission}, nextLifecycle(t, events, nostr.KindHuddleLeft, "bob"))

	f.command(nostr.KindRemoveUser, f.parent, pTag(user(t, "carol")))
	require.NoError(t, alice.Send(deadline(t), []byte("carol must not hear this")))
	require.Equal(t, "removed", f.ejected(carol))
	f.next(alice, "left")
	nextLifecycle(t, events, nostr.KindHuddleLeft, "carol")
	require.Equal(t, "not a member", f.refused(f.config("carol", 0)).Message)

	f.alice.MustPublish(aboutHuddle(nostr.KindHuddleEnded, f.parent, f.id)...)
	require.Equal(t, "room_ended", f.ejected(alice))
}

func TestHuddles_Protocol(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Gateways(2), e2e.Ingests(2))
	for name, run := range map[string]func(*testing.T, *e2e.Cluster){
		"handshake": testHuddleHandshake, "refusals": testHuddleRefusals, "versions": testHuddleVersions,
		"frame limits": testHuddleFrameLimits, "full room": testHuddleFullRoom, "agents": testHuddleAgents,
		"ended": testHuddleEnded, "removed host": testHuddleRemovedHost,
	} {
		t.Run(name, func(t *testing.T) { run(t, c) })
	}
}

func testHuddleHandshake(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newHuddle(t, c)
	cfg := f.config("alice", 0)
	authenticate := func(opts ...nostrtest.Option) error {
		conn, err := huddleclient.Dial(deadline(t), cfg)
		require.NoError(t, err)
		defer conn.Close()
		// Other messages are ignored until the proof arrives.
		require.NoError(t, conn.Send(deadline(t), []byte("too early for audio")))
		require.NoError(t, conn.SendJSON(deadline(t), map[string]string{"type": "leave"}))
		require.NoError(t, conn.SendJSON(deadline(t), "not an object"))
		event, err := cfg.Relay.AuthEvent(conn.Challenge)
		require.NoError(t, err)
		for _, opt := range opts {
			opt(event)
		}
		require.NoError(t, event.Sign(cfg.Relay.Key))
		return conn.Authenticate(deadline(t), json.RawMessage(event.AppendJSON(nil)))
	}
	require.NoError(t, authenticate())
	for name, change := range map[string]nostrtest.Option{
		"relay":     func(e *nostr.Event) { e.Tags[0][1] = "ws://other.example" },
		"challenge": func(e *nostr.Event) { e.Tags[1][1] = "other" },
		"kind":      nostrtest.Kind(nostr.KindText),
		"age":       func(e *nostr.Event) { e.CreatedAt -= 3600 },
	} {
		require.Equal(t, huddleclient.Refusal{Message: "auth failed"}, f.refusal(authenticate(change)), name)
	}
	cfg.Relay.URL = "ws://unknown.example"
	_, err := huddleclient.Dial(deadline(t), cfg)
	require.ErrorContains(t, err, "404")
}

func testHuddleRefusals(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newHuddle(t, c)
	for name, change := range map[string]func(*huddleclient.Config){
		"outsider":  func(cfg *huddleclient.Config) { *cfg = f.config("eve", 1) },
		"no parent": func(cfg *huddleclient.Config) { cfg.Parent = "" },
	} {
		cfg := f.config("alice", 1)
		change(&cfg)
		require.Equal(t, huddleclient.Refusal{Message: "not a member"}, f.refused(cfg), name)
	}
	cfg := f.config("alice", 0)
	cfg.Relay.URL = "ws://" + c.CreateCommunity(t, "refusals.example", user(t, "owner"))
	require.Equal(t, huddleclient.Refusal{Message: "restricted: not a relay member"}, f.refused(cfg))
}

func testHuddleVersions(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	for _, version := range []int{0, 1, 2} {
		f := newHuddle(t, c, "bob")
		join := func(name string, gateway int) *huddleclient.Conn {
			cfg := f.config(name, gateway)
			cfg.Version = version
			return mustJoin(t, cfg)
		}
		alice := join("alice", 0)
		bob := join("bob", 1)
		f.next(alice, "joined")
		f.say(bob, alice)

		cfg := f.config("bob", 0)
		refusal := f.refused(cfg)
		require.Equal(t, "upgrade_required", refusal.Code)
		require.Equal(t, []int{max(version, 1), 3}, []int{refusal.Pinned, refusal.Requested})
		cfg.Version = 4
		refusal = f.refused(cfg)
		require.Equal(t, "unsupported_version", refusal.Code)
		require.Equal(t, 3, refusal.Current)
	}
}

func testHuddleFrameLimits(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newHuddle(t, c, "bob", "carol")
	alice := f.join("alice", 0)
	bob := f.join("bob", 1)
	f.next(alice, "joined")
	for _, size := range []int{0, 8, 4097, 8192, 9, 4096} {
		require.NoError(t, bob.Send(deadline(t), bytes.Repeat([]byte{1}, size)))
	}
	require.Len(t, f.next(alice, huddleclient.Audio).Frame, 9)
	require.Len(t, f.next(alice, huddleclient.Audio).Frame, 4096)

	// At the rate limit, these frames would take half a minute.
	const flood = 250
	for range flood {
		require.NoError(t, bob.Send(deadline(t), make([]byte, 4096)))
	}
	require.NoError(t, bob.Send(deadline(t), make([]byte, 8193)))
	_, err := bob.Next(deadline(t))
	require.Equal(t, websocket.StatusMessageTooBig, websocket.CloseStatus(err))
	heard := 0
	for len(alice.Roster) > 1 {
		_, err := alice.Next(deadline(t))
		require.NoError(t, err)
		heard++
	}
	require.Less(t, heard, flood)
}

func testHuddleFullRoom(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	names := make([]string, 25)
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	f := newHuddle(t, c, names...)
	peers := make([]*huddleclient.Conn, len(names))
	errs := make(chan error)
	for i, name := range names {
		ctx := deadline(t)
		cfg := f.config(name, i)
		go func() {
			var err error
			peers[i], err = huddleclient.Join(ctx, cfg)
			errs <- err
		}()
	}
	var err error
	for range names {
		err = errors.Join(err, <-errs)
	}
	require.NoError(t, err)
	for i, p := range peers {
		t.Cleanup(p.Close)
		require.Equal(t, f.peer(names[i], p.Welcome.Index), p.Welcome.Peer)
		for len(p.Roster) < len(names) {
			f.next(p, "joined")
		}
		require.Equal(t, peers[0].Roster, p.Roster)
	}
	f.say(peers[0], peers[1:]...)
	require.Equal(t, "room_full", f.refused(f.config("alice", 0)).Code)

	// A client that reconnects takes the place of its own socket, whose gateway may have crashed.
	again := f.join(names[0], 1)
	require.Equal(t, "removed", f.ejected(peers[0]))
	f.next(peers[1], "left")
	f.next(peers[1], "joined")
	f.say(again, peers[1])
}

func testHuddleAgents(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newHuddle(t, c, "bob")
	bob := f.join("bob", 0)
	owner := e2e.Dial(t, c.Gateway(0), user(t, "bob"))
	owner.MustPublish(nostrtest.Kind(nostr.KindPutUser), nostrtest.Channel(f.id), pTag(user(t, "agent")),
		nostrtest.Tag("role", "bot"))
	cfg := f.config("agent", 1)
	cfg.Relay.AuthTags = nostr.Tags{e2e.Attestation(t, user(t, "bob"), user(t, "agent"), "")}
	agent := mustJoin(t, cfg)
	f.next(bob, "joined")
	f.say(agent, bob)

	f.command(nostr.KindChat, f.id, nostrtest.Content("transcript"))
	require.NotEmpty(t, owner.Query(inChannel(f.id)))
	f.command(nostr.KindRemoveUser, f.parent, pTag(user(t, "bob")))
	require.Equal(t, "removed", f.ejected(bob))
	require.Equal(t, "removed", f.ejected(agent))
	require.Equal(t, "not a member", f.refused(cfg).Message)
	leaked, _ := owner.TryQuery(inChannel(f.id))
	require.Empty(t, leaked)
}

func testGroupHuddle(g *groupFixture) {
	g.add(design, "ann", "ben")
	g.link(design)
	g.requireMembers("lead", "ann", "ben")
	f := &huddleFixture{T: g.T, c: g.c, parent: studio, id: startHuddle(g.socket, studio)}
	config := func(name string) huddleclient.Config {
		cfg := f.config(name, 1)
		cfg.Relay.URL = "ws://" + g.host
		return cfg
	}
	ann := mustJoin(g.T, config("ann"))
	ben := mustJoin(g.T, config("ben"))
	f.next(ann, "joined")
	g.remove(design, "ann")
	require.Equal(g, "removed", f.ejected(ann))
	require.Equal(g, "not a member", f.refused(config("ann")).Message)
	f.next(ben, "left")
	require.NoError(g, errOf(api.DeleteGroup.Call(g.Context(), g.admin, api.GroupRef{Handle: design})))
	require.Equal(g, "removed", f.ejected(ben))
}

func testHuddleEnded(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newHuddle(t, c, "bob")
	f.alice.MustPublish(aboutHuddle(nostr.KindHuddleEnded, f.parent, f.id)...)
	// The huddle is forgotten after the grace period, which a slow machine may reach.
	refusals := []huddleclient.Refusal{{Message: "huddle has ended", Code: "room_ended"}, {Message: "not a member"}}
	require.Contains(t, refusals, f.refused(f.config("bob", 1)))

	f = newHuddle(t, c, "bob")
	bob := f.join("bob", 1)
	events := f.subscribe()
	f.command(nostr.KindEditMetadata, f.id, nostrtest.Tag("archived", "true"))
	require.Equal(t, "room_ended", f.ejected(bob))
	nextLifecycle(t, events, nostr.KindHuddleLeft, "bob")
	require.Equal(t, huddleContent{Channel: f.id}, nextLifecycle(t, events, nostr.KindHuddleEnded, "bob"))
	require.Equal(t, "not a member", f.refused(f.config("bob", 1)).Message)
}

// Ingest does not know a socket's host, so only the gateway's revalidation can close this one.
func testHuddleRemovedHost(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newHuddle(t, c)
	c.PutHost(t, "localhost", "alias.example")
	cfg := f.config("alice", 1)
	cfg.Relay.URL = "ws://alias.example"
	conn := mustJoin(t, cfg)
	c.RemoveHost(t, "localhost", "alias.example")
	_, err := conn.Next(deadline(t))
	require.Contains(t, f.refusal(err).Message, "this community is no longer available")
}

func TestHuddles_SurviveFaults(t *testing.T) {
	prereq.Release(t, "starts a cluster")
	t.Parallel()
	c := e2e.New(t, e2e.Gateways(2))
	f := newHuddle(t, c, "bob", "carol")
	alice := f.join("alice", 0)
	bob := f.join("bob", 1)
	f.next(alice, "joined")
	c.Kill(t, "gateway-2")
	_, err := bob.Next(deadline(t))
	require.Error(t, err)
	f.next(alice, "left")
	bob = f.join("bob", 0)
	f.next(alice, "joined")
	f.say(bob, alice)

	// The ejection is not announced, so the gateway must find out before it resumes the audio.
	c.NATS().Stop(t)
	f.command(nostr.KindRemoveUser, f.parent, pTag(user(t, "bob")))
	c.NATS().Restart(t)
	require.NoError(t, alice.Send(deadline(t), []byte("bob must not hear this")))
	require.Equal(t, "removed", f.ejected(bob))
	f.next(alice, "left")
}

func TestHuddles_CanBeDisabled(t *testing.T) {
	prereq.Release(t, "starts a cluster")
	t.Parallel()
	f := newHuddle(t, e2e.AllInOne(t, e2e.Configure(func(c *apiary.Config) { c.Gateway.DisableHuddles = true })))
	require.Equal(t, "huddle_audio_unavailable", f.refused(f.config("alice", 0)).Code)
}
