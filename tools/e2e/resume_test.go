package e2e_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// resumable is a raw resumable subscription. Unlike the SDK, it does not hide duplicates.
type resumable struct {
	t    *testing.T
	conn *client.Conn
}

func resume(t *testing.T, url, name, cursor string, f nostr.Filter) resumable {
	t.Helper()
	conn, err := client.Dial(t.Context(),
		client.Config{URL: "ws://localhost", Addr: url[len("ws://"):], Key: nostrtest.Key(name)})
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	require.NoError(t, conn.Authenticate(t.Context()))
	require.NoError(t, conn.Write(t.Context(), wire.AppendResumableReq(nil, "s", cursor, f)))
	return resumable{t, conn}
}

// until returns the next frame with the given label and the events before it.
func (r resumable) until(label wire.Label) (frame wire.RelayFrame, events []nostr.ID) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	for {
		f, err := r.conn.Read(ctx)
		require.NoError(r.t, err)
		if f.Label == label {
			return f, events
		}
		require.NotEqual(r.t, wire.LabelClosed, f.Label, f.Message)
		if f.Label == wire.LabelEvent {
			events = append(events, f.EventID)
		}
	}
}

// disconnectAfter reads at least n events and the cursor that follows them, and disconnects.
func (r resumable) disconnectAfter(n int) (cursor string, events []nostr.ID) {
	r.t.Helper()
	defer r.conn.Close()
	for cursor == "" || len(events) < n {
		f, more := r.until(wire.LabelCursor)
		cursor, events = f.Cursor, append(events, more...)
	}
	return cursor, events
}

func TestResume(t *testing.T) {
	t.Parallel()
	const queue = 8
	c := e2e.New(t, e2e.Gateways(2), e2e.Fanouts(2), e2e.Configure(func(cfg *apiary.Config) {
		cfg.Gateway.SendQueueFrames = queue
		// With the race detector, subscribing to 2,048 channels can starve the services for seconds.
		cfg.Gateway.AttachTimeout = time.Minute
		cfg.Fanout.BusTimeout = time.Minute
		cfg.Fanout.AccessTimeout, cfg.Fanout.AccessRetryTimeout = 30*time.Second, time.Minute
	}))
	chats := func(channels ...string) nostr.Filter {
		return nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}, Tags: []nostr.TagCondition{{Name: 'h', Values: channels}}}
	}
	alice := e2e.Dial(t, c.Gateway(0), "alice")
	send := func(k nostr.Kind, h string, opts ...nostrtest.Option) nostr.ID {
		return alice.MustPublish(append(opts, nostrtest.Kind(k), nostrtest.Tag("h", h))...).ID
	}
	sent := 0
	post := func(h string) nostr.ID { // each message is older than the previous one
		sent++
		return send(nostr.KindChat, h, nostrtest.Content(strconv.Itoa(sent)),
			nostrtest.CreatedAt(time.Now().Unix()-int64(sent)))
	}
	for h, visibility := range map[string]string{"a": "public", "b": "public", "secret": "private"} {
		send(nostr.KindCreateChannel, h, nostrtest.Tag("name", h), nostrtest.Tag(visibility))
	}

	t.Run("replays a backlog larger than the send queue on another gateway", func(t *testing.T) {
		first := resume(t, c.Gateway(0), "bob", "", chats("a", "b"))
		first.until(wire.LabelCursor)
		first.until(wire.LabelEOSE)
		post("a")
		cursor, _ := first.disconnectAfter(1)
		var missed []nostr.ID
		for range 3 * queue {
			missed = append(missed, post("a"), post("b"))
		}
		second := resume(t, c.Gateway(1), "bob", cursor, chats("b", "a"))
		_, stored := second.until(wire.LabelEOSE)
		require.Empty(t, stored)
		missed = append(missed, post("a"))
		cursor, got := second.disconnectAfter(len(missed))
		require.ElementsMatch(t, missed, got)

		_, got = resume(t, c.Gateway(0), "bob", cursor, chats("a", "b")).disconnectAfter(0)
		require.Empty(t, got)
		closed, _ := resume(t, c.Gateway(0), "bob", cursor, chats("a", "secret")).until(wire.LabelClosed)
		require.Equal(t, wire.CursorExpired, closed.Message)
	})

	t.Run("rechecks access", func(t *testing.T) {
		bob := nostrtest.Tag("p", nostrtest.PubKey("bob").String())
		send(nostr.KindPutUser, "secret", bob)
		cursor, _ := resume(t, c.Gateway(0), "alice", "", chats("secret")).disconnectAfter(0)
		want := []nostr.ID{post("secret")}
		send(nostr.KindRemoveUser, "secret", bob)
		want = append(want, post("secret"))
		_, got := resume(t, c.Gateway(1), "alice", cursor, chats("secret")).disconnectAfter(len(want))
		require.Equal(t, want, got)
		_, got = resume(t, c.Gateway(1), "bob", cursor, chats("secret")).disconnectAfter(0)
		require.Empty(t, got)
	})

	t.Run("covers 2048 channels with a small cursor", func(t *testing.T) {
		channels := []string{"a", "b"}
		for len(channels) < 2048 {
			channels = append(channels, fmt.Sprintf("%036d", len(channels)))
		}
		f := chats(channels...)
		require.Contains(t, alice.RequireRejected(f), "too many explicit channels (maximum 128)")
		f.Limit = new(0)
		for k := range nostr.Kind(20) {
			f.Kinds = append(f.Kinds, 5000+k)
		}
		// The desktop client opens a replacement before it closes the old subscription.
		first := resume(t, c.Gateway(0), "bob", "", f)
		first.until(wire.LabelEOSE)
		require.NoError(t, first.conn.Write(t.Context(), wire.AppendResumableReq(nil, "replacement", "", f)))
		cursor, _ := first.disconnectAfter(0)
		require.Len(t, cursor, 86)
		want := []nostr.ID{post("a"), post("b")}
		_, got := resume(t, c.Gateway(1), "bob", cursor, f).disconnectAfter(len(want))
		require.ElementsMatch(t, want, got)
	})
}
