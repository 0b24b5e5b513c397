package engine

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// post commits a chat message to the community's only channel.
func (f *fixture) post(community tenant.ID, opts ...nostrtest.Option) {
	f.Helper()
	e := nostrtest.Event(f, "alice", opts...)
	e.Kind = nostr.KindChat
	channel := column[int64](f, `SELECT id FROM ingest.channels WHERE community_id = $1`, community)[0]
	l := &commitlog.Log{Community: community}
	l.Events = []commitlog.Event{{Event: e, JSON: nostrtest.Raw(e), ChannelID: channel}}
	b := &pgx.Batch{}
	(&commitlog.Append{Logs: []*commitlog.Log{l}}).Queue(b)
	require.NoError(f, f.admin.SendBatch(f.Context(), b).Close())
}

// consume passes the log to handle until the test ends.
func (f *fixture) consume(handle func(context.Context, *commitlog.Batch) error) {
	c := &commitlog.Consumer{
		Name: "workflow", DB: f.db, Log: slog.New(slog.DiscardHandler), Kinds: EventKinds(), Handle: handle,
	}
	var running sync.WaitGroup
	f.Cleanup(running.Wait)
	running.Go(func() { _ = c.Run(f.Context(), func() {}) })
}

func (f *fixture) awaitCursors() {
	f.Helper()
	require.Eventually(f, func() bool {
		return len(column[int64](f, `SELECT c.seq FROM commitlog.cursors c JOIN commitlog.heads h USING (community_id)
WHERE c.consumer = 'workflow' AND c.seq < h.seq`)) == 0
	}, time.Minute, 20*time.Millisecond)
}

func TestHandleEvents_CommitsRunOnlyWithTheCursor(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.post(f.create("on: message_posted", postStep).Community)
	result := make(chan error, 1)
	f.consume(func(ctx context.Context, b *commitlog.Batch) error {
		_, _ = f.admin.Exec(ctx, `UPDATE commitlog.cursors SET seq = 1`) // as another replica would
		result <- f.HandleEvents(ctx, b)
		return nil
	})
	require.ErrorContains(t, <-result, "out of date")
	require.Empty(t, f.runIDs())
}

func TestHandleEvents_MovesCursorWithOrWithoutListeners(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	heard := f.create("on: message_posted", postStep).Community
	unheard := f.create(onWebhook, postStep).Community
	f.exec(`UPDATE workflow.definitions SET trigger_type = 'webhook' WHERE community_id = $1`, unheard)
	f.post(heard)
	f.post(unheard)
	f.consume(f.HandleEvents)
	f.awaitCursors()
	require.Equal(t, []tenant.ID{heard},
		column[tenant.ID](f, `SELECT community_id FROM workflow.runs WHERE status = 'running'`))
}

func TestHandleEvents_SetsAsideEventsOfUnreadableWorkflow(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.post(f.create("on: nonsense", postStep).Community)
	f.consume(f.HandleEvents)
	f.awaitCursors()
	require.Len(t, column[string](f, `SELECT error FROM commitlog.dead_letters`), 1)
}

func TestHandleEvents_IgnoresMessageThatWasDeletedFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.post(f.create("on: message_posted", postStep).Community)
	f.exec(`DELETE FROM ingest.events WHERE kind = 9`)
	f.consume(f.HandleEvents)
	f.awaitCursors()
	require.Empty(t, f.runIDs())
}

func TestHandleEvents_IgnoresMessageOfEarlierChannelWithTheSameID(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	community := f.create("on: message_posted", postStep).Community
	f.post(community, nostrtest.Channel("ops"), nostrtest.Content("in the deleted channel"))
	f.exec(`UPDATE ingest.events SET channel_id = -1 WHERE kind = 9`)
	f.post(community, nostrtest.Channel("ops"), nostrtest.Content("in the new channel"))
	f.consume(f.HandleEvents)
	f.awaitCursors()
	require.Len(t, f.runIDs(), 1)
}

func TestHandleEvents_StopsTheCursorWhereTheBudgetEnds(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	community := f.create("on: message_posted", postStep).Community
	f.post(community, nostrtest.Content("first"))
	f.post(community, nostrtest.Content("second"))
	oneEvent := limit.Rated(limit.Rate{Per: limit.PerCommunity, PerSecond: 0.01, Burst: 5})
	f.consume(func(ctx context.Context, b *commitlog.Batch) error {
		f.triggerTime = limit.NewShares(nil, "", oneEvent)
		return f.HandleEvents(ctx, b)
	})
	f.awaitCursors()
	require.Len(t, f.runIDs(), 2)
}
