package gatewaytest

import (
	"encoding/json"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Envelope returns an event signed by alice in the open community.
// An empty channel means the global topic.
func Envelope(tb testing.TB, channel string, opts ...nostrtest.Option) *commonv1.Envelope {
	tb.Helper()
	if channel != "" {
		opts = append(opts, nostrtest.Channel(channel))
	}
	ev := nostrtest.Event(tb, "alice", opts...)
	return &commonv1.Envelope{
		Raw: nostrtest.Raw(ev),
		Header: &commonv1.Header{
			Id: ev.ID[:], Pubkey: ev.PubKey[:], CreatedAt: ev.CreatedAt, Kind: uint32(ev.Kind),
			Community: OpenCommunity, Channel: channel,
		},
	}
}

// EventID returns the hex ID in env's raw event.
func EventID(tb testing.TB, env *commonv1.Envelope) string {
	tb.Helper()
	var ev struct {
		ID string `json:"id"`
	}
	require.NoError(tb, json.Unmarshal(env.GetRaw(), &ev))
	return ev.ID
}

// NumberedEnvelope returns a global event whose content is n.
func NumberedEnvelope(t *testing.T, n int) *commonv1.Envelope {
	t.Helper()
	return Envelope(t, "", nostrtest.Content(strconv.Itoa(n)))
}

// UnsignedEvents returns n distinct unsigned events. The gateway leaves signature checks to ingest.
func UnsignedEvents(n int, content string) []*nostr.Event {
	events := make([]*nostr.Event, n)
	for i := range events {
		events[i] = &nostr.Event{Kind: nostr.KindText, CreatedAt: int64(i), Tags: nostr.Tags{}, Content: content}
		events[i].ID = events[i].ComputeID()
	}
	return events
}

// Epoch is the database epoch of all test positions.
const Epoch = 7

// Position returns the log position with the given seq.
func Position(seq uint64) *commonv1.Position {
	return &commonv1.Position{Epoch: Epoch, Seq: int64(seq)}
}
