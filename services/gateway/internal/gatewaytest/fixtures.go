package gatewaytest

import (
	"encoding/binary"
	"encoding/json"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/placement"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Envelope returns an event signed by alice and committed by transaction xid in the open community.
// An empty channel means the global topic.
func Envelope(tb testing.TB, channel string, xid uint64, opts ...nostrtest.Option) *commonv1.Envelope {
	tb.Helper()
	if channel != "" {
		opts = append(opts, nostrtest.Channel(channel))
	}
	ev := nostrtest.Event(tb, "alice", opts...)
	return &commonv1.Envelope{
		Raw: nostrtest.Raw(ev),
		Header: &commonv1.Header{
			Id: ev.ID[:], Pubkey: ev.PubKey[:], CreatedAt: ev.CreatedAt, Kind: uint32(ev.Kind),
			Community: OpenCommunity, Channel: channel, Partition: Partition(OpenCommunity, channel),
			CommitXid: xid, DatabaseId: 1,
		},
	}
}

// CloneWithID copies env and derives the event ID in its header from n. This is cheaper than
// signing a new event, and the gateway only reads the header.
func CloneWithID(env *commonv1.Envelope, n int) *commonv1.Envelope {
	env = proto.CloneOf(env)
	binary.BigEndian.PutUint64(env.GetHeader().GetId(), uint64(n))
	return env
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

// NumberedEnvelope returns a global event whose content and transaction ID are n.
func NumberedEnvelope(t *testing.T, n int) *commonv1.Envelope {
	t.Helper()
	return Envelope(t, "", uint64(n), nostrtest.Content(strconv.Itoa(n)))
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

// Snapshot returns a Postgres snapshot of the database that Envelope uses.
func Snapshot(xmin, xmax uint64, inProgress ...uint64) *commonv1.Snapshot {
	return &commonv1.Snapshot{DatabaseId: 1, Xmin: xmin, Xmax: xmax, InProgress: inProgress}
}

// Epoch is the stream epoch of all test positions.
const Epoch = 7

// Position returns the stream position with the given sequence number.
func Position(sequence uint64) *commonv1.Position {
	return &commonv1.Position{Epoch: Epoch, Sequence: sequence}
}

// Cursor returns a cursor at sequence in the events stream and at zero in the ephemeral stream.
func Cursor(sequence uint64) *commonv1.Cursor {
	return &commonv1.Cursor{Events: Position(sequence), Ephemeral: Position(0)}
}

// Partition returns a topic's partition under the default partition count.
func Partition(community int64, channel string) uint32 {
	return placement.Partition(community, channel, placement.DefaultPartitions)
}
