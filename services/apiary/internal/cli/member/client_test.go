package member

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
	"github.com/apiary-relay/apiary/pkg/testkit/syncbuf"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

func aliceKeyFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(path, []byte(nostrtest.Key("alice").Hex()), 0o600))
	return path
}

// startRelay starts a scripted relay and returns Alice's flags for it.
func startRelay(t *testing.T, script func(relaytest.Conn)) (flags command.RequestFlags) {
	t.Helper()
	flags.Relay = relaytest.Start(t, func(r relaytest.Conn) {
		script(r)
		r.Wait()
	})
	flags.Key, flags.Timeout = aliceKeyFile(t), time.Minute
	return flags
}

func listen(t *testing.T, env command.Env, script func(relaytest.Conn)) error {
	t.Helper()
	return (&listenCmd{ClientFlags: startRelay(t, script).ClientFlags}).Run(t.Context(), env)
}

func TestListen_StopsWhenAuthenticationFails(t *testing.T) {
	err := listen(t, command.Env{}, func(r relaytest.Conn) {
		r.Send(wire.AppendAuth(nil, "challenge"))
		r.ReplyOK(false, "restricted: not a member")
	})
	require.ErrorIs(t, err, client.ErrAuth)
	require.EqualError(t, err,
		"listen: authentication failed: restricted: not a member (your key: "+nostrtest.PubKey("alice").String()+")")
}

func TestListen_ReportsRevocationOnce(t *testing.T) {
	var stderr syncbuf.Buffer
	err := listen(t, command.Env{Err: &stderr}, func(r relaytest.Conn) {
		r.Authenticate()
		req := r.Read()
		r.Send(wire.AppendNotice(nil, "maintenance soon"))
		r.Send(wire.AppendNotice(nil, "blocked: banned"))
		r.Send(wire.AppendClosed(nil, req.SubID, "blocked: banned"))
	})
	require.ErrorContains(t, err, "blocked: banned")
	require.Equal(t, "notice: maintenance soon\n", stderr.String())
}

func TestListen_StopsWhenOutputFails(t *testing.T) {
	reader, writer := io.Pipe()
	reader.Close()
	event := nostrtest.Event(t, "alice")
	err := listen(t, command.Env{Out: writer, Err: io.Discard, JSON: true}, func(r relaytest.Conn) {
		r.Authenticate()
		r.SendEvents(r.ReplyStored().SubID, event)
	})
	require.ErrorIs(t, err, io.ErrClosedPipe)
}

func TestPublish_ReportsSanitizedRejection(t *testing.T) {
	var cmd publishCmd
	cmd.RequestFlags = startRelay(t, func(r relaytest.Conn) {
		r.Authenticate()
		r.ReplyOK(false, "restricted: \x1b[31mno")
	})
	err := cmd.Run(t.Context(), command.Env{})
	require.ErrorAs(t, err, new(*client.RejectedError))
	require.EqualError(t, err, "publish: restricted: \uFFFD[31mno (your key: "+nostrtest.PubKey("alice").String()+")")
}

func TestQuery_HasNoNoteIfAllEventsFit(t *testing.T) {
	cmd := queryCmd{Limit: 1, RequestFlags: startRelay(t, func(r relaytest.Conn) {
		r.Authenticate()
		r.ReplyStored(nostrtest.Event(t, "alice"))
		r.Read() // CLOSE
		r.ReplyStored()
	})}
	var out, notes strings.Builder
	require.NoError(t, cmd.Run(t.Context(), command.Env{Out: &out, Err: &notes, JSON: true}))
	require.NotEmpty(t, out.String())
	require.Empty(t, notes.String())
}

func TestQuery_OrderDependsOnFormat(t *testing.T) {
	newer := nostrtest.Event(t, "alice", nostrtest.Content("newer"), nostrtest.CreatedAt(2))
	older := nostrtest.Event(t, "alice", nostrtest.Content("older\nsecond line"), nostrtest.CreatedAt(1))
	profile := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"Al\u001b"}`))
	query := func(asJSON bool) string {
		cmd := queryCmd{Limit: 2, RequestFlags: startRelay(t, func(r relaytest.Conn) {
			r.Authenticate()
			r.ReplyStored(newer, older, nostrtest.Event(t, "alice", nostrtest.CreatedAt(0)))
			r.Read() // CLOSE
			r.ReplyStored(profile)
		})}
		var out, notes strings.Builder
		require.NoError(t, cmd.Run(t.Context(), command.Env{Out: &out, Err: &notes, JSON: asJSON}))
		require.Contains(t, notes.String(), "stopped at --limit 2")
		return out.String()
	}
	require.Regexp(t, "(?s) Al\uFFFD  older\n +second line\n.*newer\n$", query(false))
	require.Equal(t, string(newer.AppendJSON(nil))+"\n"+string(older.AppendJSON(nil))+"\n", query(true))
}

func TestSend_RefusesAnEmptyMessage(t *testing.T) {
	send := &sendCmd{}
	send.Channel.ID = "den"
	for _, cmd := range []command.Command{send, &replyCmd{Text: " "}, &dmSendCmd{Text: "-"}} {
		require.ErrorContains(t, cmd.Run(t.Context(), command.Env{In: strings.NewReader("\n")}), "the text is empty")
	}
}

func TestSend_FollowsTheMessageOfAnEarlierRun(t *testing.T) {
	earlier := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindChat), nostrtest.CreatedAt(time.Now().Unix()+2))
	sent := make(chan []byte, 1)
	cmd := sendCmd{Text: "down"}
	cmd.Channel.ID = "den"
	cmd.RequestFlags = startRelay(t, func(r relaytest.Conn) {
		r.Authenticate()
		r.ReplyStored(earlier)
		r.Read() // CLOSE
		frame := r.Read()
		sent <- frame.RawEvent
		r.Send(wire.AppendOK(nil, frame.EventID, true, ""))
	})
	require.NoError(t, cmd.Run(t.Context(), command.Env{Out: io.Discard}))
	message, err := wire.DecodeEvent(<-sent, wire.Limits{})
	require.NoError(t, err)
	require.Greater(t, message.CreatedAt, earlier.CreatedAt)
}
