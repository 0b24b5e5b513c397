package e2e_test

import (
	"crypto/rand"
	"errors"
	"net/http"
	"net/netip"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/internal/huddleclient"
)

const audioRoute = "GET /huddle/{channel}/audio"

var huddleRows = []row{
	{
		name: "hear a huddle", covers: []string{audioRoute}, needs: readData | writeData,
		prepare: func(h *holder) func() bool {
			listener := h.joinHuddle()
			return func() bool { return listener != nil && h.hears(listener) }
		},
	},
	{
		name: "join a huddle", covers: []string{audioRoute}, needs: readData | writeData,
		try: func(h *holder) bool { return h.joinHuddle() != nil },
	},
}

// sceneHuddle is a huddle in the scene's channel, with the owner in it.
type sceneHuddle struct {
	id      string
	speaker *huddleclient.Conn
}

func (s *scene) startHuddle() {
	s.huddle.id = startHuddle(s.owner, sceneChannel)
	relay := via(s.c.Gateway(0), "ws://"+s.host)
	relay.Key = nostrtest.Key(s.key("owner"))
	s.huddle.speaker = mustJoin(s.T, huddleclient.Config{
		Relay: relay, Channel: s.huddle.id, Parent: sceneChannel, Version: 3,
	})
}

// joinHuddle returns the holder's audio socket, or nil if it is refused.
func (h *holder) joinHuddle() *huddleclient.Conn {
	address := [4]byte{10}
	rand.Read(address[1:]) // see holder.send
	cfg := huddleclient.Config{
		Relay:   h.socketConfig(),
		Channel: h.huddle.id, Parent: sceneChannel, Version: 3,
		Header: http.Header{"X-Forwarded-For": {netip.AddrFrom4(address).String()}},
	}
	proof := []byte("null")
	if h.kind.isToken() {
		cfg.Header.Set("Authorization", "Bearer "+h.cfg.Token)
	}
	conn, err := huddleclient.Dial(deadline(h.T), cfg)
	require.NoError(h, err)
	h.Cleanup(conn.Close)
	if !h.kind.isToken() {
		event, err := cfg.Relay.AuthEvent(conn.Challenge)
		require.NoError(h, err)
		proof = event.AppendJSON(nil)
	}
	err = conn.Authenticate(deadline(h.T), proof)
	if refused, ok := errors.AsType[*huddleclient.RefusedError](err); ok {
		h.lastResponse = refused.Message
		require.Empty(h, refused.Code, refused.Message)
		return nil
	}
	require.NoError(h, err)
	return conn
}

// hears reports whether listener receives what the owner says now, before its socket closes.
func (h *holder) hears(listener *huddleclient.Conn) bool {
	ctx := deadline(h.T)
	words := rand.Text()
	_ = h.huddle.speaker.Send(ctx, []byte(words)) // fails if the huddle is over
	for {
		m, err := listener.Next(ctx)
		if err != nil {
			require.NoError(h, ctx.Err())
			h.lastResponse = err.Error()
			return false
		}
		if string(m.Frame) == words {
			return true
		}
	}
}
