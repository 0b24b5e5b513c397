package commit

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// subjectCounter is a Bus that counts the messages on each subject.
type subjectCounter struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *subjectCounter) Notify(_ context.Context, subject string, _ []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[subject]++
	return nil
}

func (c *subjectCounter) read() map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.counts)
}

func TestPublisher_WakesConsumersOfBusyCommunityOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		sent := &subjectCounter{counts: map[string]int{}}
		p := NewPublisher(sent, func(context.Context) { t.Error("dropped") })
		running.Go(func() { _ = p.Run(ctx, func() {}) })
		commit := func(community tenant.ID) {
			p.Publish(ctx, events.Published{community: {AccessChanges: []*busv1.AccessChange{{}}}})
			synctest.Wait()
		}
		const commits = wakeBurst + 100
		for range commits {
			commit(1)
		}
		require.Equal(t, map[string]int{
			subject.Committed: wakeBurst, subject.Log(1): commits, subject.Control(1): commits,
		}, sent.read(), "only the consumers may wait")
		commit(2)
		require.Equal(t, wakeBurst+1, sent.read()[subject.Committed], "a quiet community must not wait")
		<-time.After(time.Minute)
		synctest.Wait()
		require.Equal(t, wakeBurst+2, sent.read()[subject.Committed])
	})
}

func TestPublisher_DropsWhatExceedsItsBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dropped := 0
		p := NewPublisher(nil, func(context.Context) { dropped++ })
		for range publishBacklog + 1 {
			p.Publish(t.Context(), nil)
		}
		require.Equal(t, 1, dropped)
	})
}
