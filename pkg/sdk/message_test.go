package sdk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/relaytest"
)

func TestEditMessage_DatesNoEditFarAhead(t *testing.T) {
	message := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindChat), nostrtest.Channel("den"))
	previous := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindMessageEdit), nostrtest.Channel("den"),
		nostrtest.Tag("e", message.ID.String()), nostrtest.CreatedAt(time.Now().Unix()+nostr.MaxMessageLead))
	sent := make(chan []byte, 1)
	cfg := startRelay(t, func(r relaytest.Conn) {
		r.Authenticate()
		r.ReplyStored(previous)
		frame := r.Read()
		if frame.RawEvent == nil { // the query's CLOSE
			frame = r.Read()
		}
		sent <- frame.RawEvent
		r.Send(wire.AppendOK(nil, frame.EventID, true, ""))
		r.Wait()
	})
	_, err := connect(t, cfg).EditMessage(t.Context(), message, "done")
	require.NoError(t, err)
	edit, err := wire.DecodeEvent(<-sent, wire.Limits{})
	require.NoError(t, err)
	require.Greater(t, edit.CreatedAt, previous.CreatedAt)
	require.LessOrEqual(t, edit.CreatedAt, time.Now().Unix()+nostr.MaxMessageLead)
}
