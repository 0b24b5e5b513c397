package automation_test

import (
	"context"
	"sync"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/workflows"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// wakeups receives the communities that a Waker announces.
type wakeups chan int64

func (w wakeups) Notify(_ context.Context, _ string, payload []byte) error {
	var committed busv1.Committed
	err := proto.Unmarshal(payload, &committed)
	w <- committed.GetTriggering()[0]
	return err
}

func TestWaker_WakesOnlyForChannelsWithAnEventTrigger(t *testing.T) {
	f := storetest.New(t).WithKey()
	sent := make(wakeups, 16)
	waker := workflows.NewWaker(f.Admin, sent)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { waker.Run(ctx) })
	f.OnPublish(waker.Committed)
	// count ends with an approval in a community of its own, which wakes after everything before it.
	count := func(channel string) (n int) {
		f.MustSend("alice", nostr.KindChat, channel)
		approval := &commonv1.Envelope{Header: &commonv1.Header{Kind: uint32(nostr.KindGrantApproval)}}
		waker.Committed(events.Published{-1: {Envelopes: []*commonv1.Envelope{approval}}})
		for <-sent != -1 {
			n++
		}
		return n
	}
	save := func(channel, trigger string) {
		f.MustSend("alice", nostr.KindWorkflow, channel, nostrtest.Tag("d", uuid.New().String()),
			nostrtest.Content("name: x\ntrigger: {on: "+trigger+"}\nsteps: [{id: a, action: delay, duration: 1}]"))
	}
	for _, channel := range []string{"ops", "random"} {
		f.MustSend("alice", nostr.KindCreateChannel, channel, nostrtest.Tag("name", channel))
	}
	require.Zero(t, count("ops"))
	save("ops", "command, command: deploy")
	save("random", "manual")
	require.Equal(t, 1, count("ops"))
	require.Equal(t, 1, count("ops"), "from the cache")
	require.Zero(t, count("random"))
}
