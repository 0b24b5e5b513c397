package commit

import (
	"context"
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
type subjectCounter map[string]int

func (c subjectCounter) Notify(_ context.Context, subject string, _ []byte) error {
	c[subject]++
	return nil
}

func TestPublisher_WakesConsumersOfBusyCommunityOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		sent := subjectCounter{}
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
		require.Equal(t, subjectCounter{
			subject.Committed: wakeBurst, subject.Log(1): commits, subject.Control(1): commits,
		}, sent, "only the consumers may wait")
		commit(2)
		require.Equal(t, wakeBurst+1, sent[subject.Committed], "a quiet community must not wait")
		<-time.After(time.Minute)
		synctest.Wait()
		require.Equal(t, wakeBurst+2, sent[subject.Committed])
	})
}
