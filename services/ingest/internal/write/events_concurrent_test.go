package write_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestCommit_NewestConcurrentVersionWins(t *testing.T) {
	const versions, addresses = 64, 20
	f := storetest.New(t)
	stores := []*storetest.Fixture{f.Replica(), f.Replica()}
	batches, best := make([][]*policy.ValidatedEvent, versions), make([]*policy.ValidatedEvent, addresses)
	for i := range versions {
		for d := range addresses {
			v := f.ValidatedEvent("alice", nostrtest.Kind(30023), nostrtest.Tag("d", strconv.Itoa(d)),
				nostrtest.Tag("t", strconv.Itoa(i)), nostrtest.CreatedAt(int64(i/2)), nostrtest.Content(strconv.Itoa(i)))
			batches[i] = append(batches[i], v)
			if best[d] == nil || events.Newer(v.Event.CreatedAt, v.Event.ID, best[d].Event.CreatedAt, best[d].Event.ID) {
				best[d] = v
			}
		}
	}
	rand.Shuffle(versions, func(i, j int) { batches[i], batches[j] = batches[j], batches[i] })
	var group errgroup.Group
	for i, batch := range batches {
		group.Go(func() error {
			result, err := stores[i%2].Events.Commit(t.Context(), batch)
			if err != nil {
				return err
			}
			for d, v := range result.Verdicts {
				if !v.Accepted() && (v != policy.Superseded || batch[d] == best[d]) {
					return fmt.Errorf("version %d of %d: %v", i, d, v)
				}
			}
			return nil
		})
	}
	require.NoError(t, group.Wait())
	f.RequireStored(best...)
}

func TestCommit_AcceptsConcurrentDuplicatesOnce(t *testing.T) {
	f := storetest.New(t)
	stores := []*storetest.Fixture{f.Replica(), f.Replica()}
	// The replicas get the events in opposite orders, which would deadlock if rows were locked in
	// batch order.
	var batch, reversed []*policy.ValidatedEvent
	for i := range 100 {
		kind := nostrtest.Kind(1)
		if i%3 == 0 {
			kind = nostrtest.Kind(30023)
		}
		batch = append(batch, f.ValidatedEvent("alice", kind, nostrtest.Tag("d", strconv.Itoa(i)),
			nostrtest.Content(strconv.Itoa(i))))
		reversed = append([]*policy.ValidatedEvent{batch[i]}, reversed...)
	}
	var group errgroup.Group
	accepted := make([]int, 2)
	for i, list := range [][]*policy.ValidatedEvent{batch, reversed} {
		group.Go(func() error {
			result, err := stores[i].Events.Commit(t.Context(), list)
			for _, v := range result.Verdicts {
				if v.Accepted() {
					accepted[i]++
				}
			}
			return err
		})
	}
	require.NoError(t, group.Wait())
	require.Equal(t, len(batch), accepted[0]+accepted[1], "each event must be accepted exactly once")
	f.RequireStored(batch...)
}

func TestDeletion_WinsRaceWithTarget(t *testing.T) {
	f := storetest.New(t)
	stores := []*storetest.Fixture{f.Replica(), f.Replica()}
	for i := range 40 {
		var target, request *policy.ValidatedEvent
		if i%2 == 0 {
			target = f.ValidatedEvent("alice", nostrtest.Content(fmt.Sprint("target ", i)), nostrtest.Tag("t", "x"))
			request = f.ValidatedEvent("alice", storetest.Deletion(storetest.E(target), nostrtest.Content(strconv.Itoa(i)))...)
		} else {
			target = f.ValidatedEvent("alice", nostrtest.Kind(30023), nostrtest.Tag("d", strconv.Itoa(i)))
			request = f.ValidatedEvent("alice", storetest.Deletion(aTag("alice", "30023", strconv.Itoa(i)))...)
		}
		var group errgroup.Group
		var verdict policy.Verdict
		group.Go(func() error {
			result, err := stores[0].Events.Commit(t.Context(), []*policy.ValidatedEvent{target})
			if err == nil {
				verdict = result.Verdicts[0]
			}
			return err
		})
		group.Go(func() error {
			_, err := stores[1].Events.Commit(t.Context(), []*policy.ValidatedEvent{request})
			return err
		})
		require.NoError(t, group.Wait())
		if !verdict.Accepted() {
			require.Equal(t, policy.Deleted, verdict)
		} else {
			require.Equal(t, policy.Duplicate, f.Submit(request), "a request that erased its target is stored")
		}
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.events WHERE id = $1`, target.Event.ID[:]), "round %d", i)
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.event_tags WHERE kind <> 5`), "round %d", i)
	}
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.events WHERE kind <> 5`))
}

func TestDeletion_WaitsForBatchesInFlight(t *testing.T) {
	f := storetest.New(t)
	target := f.ValidatedEvent("alice", nostrtest.Content("target"))
	request := f.ValidatedEvent("alice", storetest.Deletion(storetest.E(target))...)

	release := f.HoldLock(f.Community)
	done := make(chan error, 1)
	go func() {
		_, err := f.Events.Commit(t.Context(), []*policy.ValidatedEvent{request})
		done <- err
	}()
	f.AwaitWaiters(1)
	release()
	require.NoError(t, <-done)

	release = f.HoldLock(f.Community)
	go func() {
		_, err := f.Events.Commit(t.Context(), []*policy.ValidatedEvent{target})
		done <- err
	}()
	f.AwaitWaiters(1)
	// Other communities are not blocked.
	f.MustAccept(f.ValidatedEventIn(f.NewCommunity("two.example", api.AccessOpen), "alice"))
	release()
	require.NoError(t, <-done)
	f.RequireStored(f.ValidatedEventIn(2, "alice"))
}

// Two replicas commit while a member is repeatedly removed and re-added. Every event with ACL
// version v must have committed before version v+1 did.
func TestCommit_NeverUsesStaleACLVersion(t *testing.T) {
	f := storetest.New(t)
	closed := f.NewCommunity("closed.example", api.AccessClosed)
	_, err := f.Communities.PutMember(t.Context(), closed, nostrtest.PubKey("alice"), "member")
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	type outcome struct {
		version  uint64
		seq      int64
		accepted bool
	}
	var mu sync.Mutex
	var outcomes []outcome
	var writers errgroup.Group
	for i, s := range []*storetest.Fixture{f.Replica(), f.Replica()} {
		writers.Go(func() error {
			for n := 0; ctx.Err() == nil; n++ {
				batch := []*policy.ValidatedEvent{f.ValidatedEventIn(closed, "alice", nostrtest.Content(fmt.Sprint(i, " ", n)))}
				result, err := s.Events.CommitCached(t.Context(), batch)
				if result.Skipped[closed] {
					result, err = s.Events.Commit(t.Context(), batch)
				}
				if err != nil {
					return err
				}
				o := outcome{accepted: result.Verdicts[0].Accepted()}
				if o.accepted {
					header := storetest.Envelopes(result.Published)[0].GetHeader()
					o.version = header.GetCommunityAclVersion()
					o.seq = header.GetSeq()
				}
				mu.Lock()
				outcomes = append(outcomes, o)
				mu.Unlock()
			}
			return nil
		})
	}
	// removals maps each removal's ACL version to the end of the log just after it.
	removals := map[uint64]int64{}
	for range 15 {
		done, err := f.Communities.RemoveMember(t.Context(), closed, nostrtest.PubKey("alice"))
		require.NoError(t, err)
		removals[done.ACLVersion] = int64(f.Count(`SELECT seq FROM commitlog.heads WHERE community_id = $1`, closed))
		_, err = f.Communities.PutMember(t.Context(), closed, nostrtest.PubKey("alice"), "member")
		require.NoError(t, err)
	}
	stop()
	require.NoError(t, writers.Wait())
	rejected, checked := 0, 0
	for _, o := range outcomes {
		if !o.accepted {
			rejected++
			continue
		}
		for version, end := range removals {
			require.NotEqual(t, version, o.version, "event accepted while its author was not a member")
			if o.version >= version {
				continue
			}
			checked++
			require.LessOrEqual(t, o.seq, end,
				"an event of version %d was committed after the removal that made version %d", o.version, version)
		}
	}
	t.Logf("%d events, %d rejected, %d comparisons", len(outcomes), rejected, checked)
	require.NotZero(t, checked)
}

func TestModify_WaitsForBatchesInFlight(t *testing.T) {
	f := storetest.New(t)
	release := f.HoldLock(f.Community)
	done := make(chan error, 1)
	go func() {
		_, err := f.Communities.RemoveMember(t.Context(), f.Community, nostrtest.PubKey("owner"))
		done <- err
	}()
	f.AwaitWaiters(1)
	release()
	require.NoError(t, <-done)
}
