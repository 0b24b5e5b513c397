package client_test

import (
	"context"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// connect returns a client of a relay that runs script and then keeps the connection open.
func connect(t *testing.T, cfg client.Config, script func(relaytest.Conn)) *client.Client {
	t.Helper()
	url := relaytest.Start(t, func(r relaytest.Conn) {
		script(r)
		r.Wait()
	})
	cfg.URL, cfg.Addr = "ws://team.example", strings.TrimPrefix(url, "ws://")
	c, err := client.Connect(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func note(t *testing.T, content string) *nostr.Event {
	t.Helper()
	return nostrtest.Event(t, "alice", nostrtest.Content(content))
}

func forgery(t *testing.T) *nostr.Event {
	t.Helper()
	event := note(t, "original")
	event.Content = "tampered"
	return event
}

func TestConnect_AuthenticatesForURLHost(t *testing.T) {
	host := make(chan string, 1)
	connect(t, client.Config{Key: nostrtest.Key("alice")}, func(r relaytest.Conn) {
		r.Authenticate()
		host <- r.Host
	})
	require.Equal(t, "team.example", <-host)
}

func TestConnect_SkipsAuthenticationWithoutChallenge(t *testing.T) {
	t.Parallel()
	c := connect(t, client.Config{Key: nostrtest.Key("alice")}, func(r relaytest.Conn) { r.ReplyStored() })
	require.NoError(t, c.Ping(t.Context()))
}

func TestConnect_RespondsToLateChallenge(t *testing.T) {
	t.Parallel()
	url := relaytest.Start(t, func(r relaytest.Conn) {
		probe := r.Read()
		r.Send(wire.AppendAuth(nil, "late"))
		r.Send(wire.AppendClosed(nil, probe.SubID, "auth-required: authenticate first"))
		r.ReplyOK(false, "blocked: banned")
		r.Wait()
	})
	_, err := client.Connect(t.Context(), client.Config{URL: url, Key: nostrtest.Key("alice")})
	require.ErrorIs(t, err, client.ErrAuth)
	require.EqualError(t, err, "authentication failed: blocked: banned")
}

func TestPublish_MatchesOutOfOrderVerdicts(t *testing.T) {
	events := []*nostr.Event{note(t, "repeated"), note(t, "repeated"), note(t, "other")}
	c := connect(t, client.Config{}, func(r relaytest.Conn) {
		for range events { // deferring reverses the order of the verdicts
			id := r.Read().EventID
			defer r.Send(wire.AppendOK(nil, id, true, id.String()))
		}
	})
	matched := make(chan bool, len(events))
	for _, event := range events {
		go func() {
			message, _ := c.Publish(t.Context(), event)
			matched <- message == event.ID.String()
		}()
	}
	for range events {
		require.True(t, <-matched)
	}
}

func TestPublish_ClassifiesRejections(t *testing.T) {
	for message, temporary := range map[string]bool{"error: x": true, "rate-limited: x": true, "invalid: x": false} {
		c := connect(t, client.Config{}, func(r relaytest.Conn) { r.ReplyOK(false, message) })
		_, err := c.Publish(t.Context(), note(t, "hello"))
		var rejected *client.RejectedError
		require.ErrorAs(t, err, &rejected)
		require.Equal(t, message, rejected.Message)
		require.Equal(t, temporary, rejected.Temporary(), message)
	}
}

func TestClient_CancellationKeepsConnectionOpen(t *testing.T) {
	c := connect(t, client.Config{}, func(r relaytest.Conn) { r.ReplyStored() })
	sub, err := c.Subscribe(t.Context(), nostr.Filter{})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = sub.Next(ctx)
	require.ErrorIs(t, err, context.Canceled)
	_, err = c.Publish(ctx, note(t, "hello"))
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, c.Ping(t.Context()))
	require.NoError(t, c.Shutdown())
}

func TestSubscription_DeliversOnlyVerifiedEvents(t *testing.T) {
	stored, live, forged := note(t, "stored"), note(t, "live"), forgery(t)
	invalid, notices := make(chan error, 10), make(chan string, 10)
	cfg := client.Config{OnInvalid: func(err error) { invalid <- err }, OnNotice: func(s string) { notices <- s }}
	c := connect(t, cfg, func(r relaytest.Conn) {
		id := r.ReplyStored(forged, stored).SubID
		r.Send([]byte(`["UNKNOWN"]`))
		r.Send(wire.AppendNotice(nil, "hello"))
		r.SendEvents("another subscription", stored)
		r.SendEvents(id, forged, live)
		r.Send(wire.AppendClosed(nil, id, "error: lagged"))
	})
	sub, err := c.Subscribe(t.Context(), nostr.Filter{})
	require.NoError(t, err)
	require.Len(t, sub.Stored, 1)
	require.Equal(t, nostrtest.Raw(stored), sub.Stored[0].Raw)
	event, err := sub.Next(t.Context())
	require.NoError(t, err)
	require.Equal(t, live.ID, event.ID)
	for range 2 {
		_, err = sub.Next(t.Context())
		require.Equal(t, &client.RejectedError{Message: "error: lagged"}, err)
	}
	require.Len(t, invalid, 3)
	require.Equal(t, "hello", <-notices)
}

func TestSubscription_KeepsEventsReceivedBeforeDisconnect(t *testing.T) {
	last := note(t, "last")
	c := connect(t, client.Config{}, func(r relaytest.Conn) {
		r.SendEvents(r.ReplyStored().SubID, last)
		r.WebSocket.Close(websocket.StatusServiceRestart, "")
	})
	sub, err := c.Subscribe(t.Context(), nostr.Filter{})
	require.NoError(t, err)
	<-c.Done()
	event, err := sub.Next(t.Context())
	require.NoError(t, err)
	require.Equal(t, last.ID, event.ID)
	_, err = sub.Next(t.Context())
	require.ErrorIs(t, err, client.ErrClosed)
	require.Equal(t, websocket.StatusServiceRestart, websocket.CloseStatus(err))
}

func TestSubscription_OverflowsWithoutBlockingClient(t *testing.T) {
	mebibyte := note(t, strings.Repeat("x", 1<<20))
	c := connect(t, client.Config{}, func(r relaytest.Conn) {
		frame := wire.AppendEvent(nil, r.ReplyStored().SubID, nostrtest.Raw(mebibyte))
		for range 65 {
			r.Send(frame)
		}
		r.ReplyOK(true, "")
	})
	sub, err := c.Subscribe(t.Context(), nostr.Filter{})
	require.NoError(t, err)
	_, err = c.Publish(t.Context(), note(t, "hello"))
	require.NoError(t, err)
	require.Equal(t, 63, sub.Buffered())
	for err == nil {
		_, err = sub.NextFrame(t.Context())
	}
	require.ErrorIs(t, err, client.ErrOverflow)
	require.Zero(t, sub.Buffered())
}

func TestQuery_ClosesSubscription(t *testing.T) {
	frames := make(chan wire.Frame, 2)
	c := connect(t, client.Config{}, func(r relaytest.Conn) {
		frames <- r.ReplyStored()
		frames <- r.Read()
	})
	_, err := c.Query(t.Context(), nostr.Filter{}, nostr.Filter{Search: "bees"})
	require.NoError(t, err)
	req := <-frames
	require.Len(t, req.Filters, 2)
	require.Equal(t, wire.Frame{Label: wire.LabelClose, SubID: req.SubID}, <-frames)
}

func TestCount_ReturnsCountOrRejection(t *testing.T) {
	c := connect(t, client.Config{}, func(r relaytest.Conn) {
		r.Send(wire.AppendCount(nil, r.Read().SubID, 7))
		r.Send(wire.AppendClosed(nil, r.Read().SubID, "restricted: no"))
	})
	count, _, err := c.Count(t.Context(), nostr.Filter{})
	require.NoError(t, err)
	require.EqualValues(t, 7, count)
	_, _, err = c.Count(t.Context(), nostr.Filter{})
	require.Equal(t, &client.RejectedError{Message: "restricted: no"}, err)
}

func TestConn_SurvivesMalformedFrame(t *testing.T) {
	url := relaytest.Start(t, func(r relaytest.Conn) {
		r.Authenticate()
		r.Send([]byte("not JSON"))
		r.Send(wire.AppendNotice(nil, "hello"))
	})
	conn, err := client.Dial(t.Context(), client.Config{URL: url, Key: nostrtest.Key("alice")})
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.Authenticate(t.Context()))
	_, err = conn.Read(t.Context())
	require.ErrorAs(t, err, new(*wire.DecodeError))
	_, err = conn.Expect(t.Context(), wire.LabelOK)
	require.EqualError(t, err, `expected OK, got NOTICE "hello"`)
	_, err = conn.Read(t.Context())
	require.ErrorIs(t, err, client.ErrClosed)
}
