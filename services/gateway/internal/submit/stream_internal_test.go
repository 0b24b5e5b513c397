package submit

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

func newJob(affinity, ref uint64) *job {
	return &job{Submission: Submission{Affinity: affinity, Event: &ingestv1.Submission{Ref: ref}}}
}

func TestStream_LimitsInFlightEvents(t *testing.T) {
	t.Parallel()
	st := newStream("")
	cfg := Config{BatchEvents: 3, BatchBytes: 1 << 20, Window: 4, CommunityWindow: 4}
	for range 10 {
		st.enqueue(newJob(1, 0))
	}
	st.enqueue(newJob(2, 0))
	require.Len(t, st.nextBatch(cfg).GetSubmissions(), 3)
	require.Len(t, st.nextBatch(cfg).GetSubmissions(), 1)
	require.Nil(t, st.nextBatch(cfg))
	require.Equal(t, uint64(2), st.pending[2].Affinity, "connections must be served round-robin")
	<-st.wake
	_, ok := st.complete(1)
	require.True(t, ok)
	st.refill()
	<-st.wake
	require.Len(t, st.nextBatch(cfg).GetSubmissions(), 1)
	require.False(t, st.idle())
	require.Len(t, st.expired(time.Now()), 10, "jobs with a zero deadline must expire")
	require.True(t, st.idle())
}

func TestSubmitter_KeepsOrderAcrossStreamFailures(t *testing.T) {
	t.Parallel()
	m, err := metrics.New(noop.NewMeterProvider().Meter(""))
	require.NoError(t, err)
	s := New(Config{Deadline: time.Hour, ConnectTimeout: time.Hour}, nil, slog.New(slog.DiscardHandler), m)
	cfg := Config{BatchEvents: 10, BatchBytes: 1 << 20, Window: 10, CommunityWindow: 1000}
	submit := func(id byte) {
		s.Submit(Submission{Affinity: 1, Event: &ingestv1.Submission{Raw: []byte{id}}, Done: func(Verdict) {}})
	}
	ids := func(st *stream) string {
		var got []byte
		for _, sub := range st.nextBatch(cfg).GetSubmissions() {
			got = append(got, sub.GetRaw()...)
		}
		return string(got)
	}
	open := func(name string) *stream {
		st := newStream(name)
		s.add(st)
		return st
	}
	one := open("one")
	submit('a')
	require.Equal(t, "a", ids(one))
	submit('b')
	s.markLeaving(one) // the replica leaves with "a" in flight
	submit('c')
	s.requeue(t.Context(), one)
	submit('d')
	two := open("two")
	submit('e')
	require.Equal(t, "abcde", ids(two))
	three := open("three")
	s.requeue(t.Context(), two)
	submit('f')
	require.Equal(t, "bcdef", ids(three), "event a has used both attempts")
	require.True(t, two.idle())
}

func TestStream_StalledCommunityLeavesWindowForOthers(t *testing.T) {
	t.Parallel()
	cfg := Config{BatchEvents: 10, BatchBytes: 1 << 20, Window: 10, CommunityWindow: 2}
	st := newStream("")
	for i, community := range []tenant.ID{1, 1, 1, 1, 2} {
		st.enqueue(&job{Submission: Submission{
			Affinity: uint64(i),
			Event:    &ingestv1.Submission{Community: int64(community)},
		}})
	}
	next := func() (communities []tenant.ID) {
		for _, s := range st.nextBatch(cfg).GetSubmissions() {
			communities = append(communities, tenant.ID(s.GetCommunity()))
		}
		return communities
	}
	require.Equal(t, []tenant.ID{1, 2, 1}, next())
	require.Empty(t, next())
	st.complete(1)
	require.Equal(t, []tenant.ID{1}, next())
	require.Len(t, st.expired(time.Now()), 4)
	require.Empty(t, st.inFlight)
	require.True(t, st.queue.Empty())
}

func TestPublisher_LimitsUnfinishedEventsPerPerson(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, err := metrics.New(noop.Meter{})
		require.NoError(t, err)
		s := New(Config{}, nil, slog.New(slog.DiscardHandler), m)
		p := NewPublisher(s, 1<<30, tracenoop.Tracer{}, m)
		publish := func(connection uint64, person byte) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return p.PublishAsync(ctx, connection, Event{Community: 1, Person: nostr.PubKey{person}}, func(Verdict) {})
		}
		for connection := range uint64(personWindow) {
			require.NoError(t, publish(connection, 1))
		}
		require.ErrorIs(t, publish(personWindow, 1), context.DeadlineExceeded)
		require.NoError(t, publish(personWindow, 2))
		s.waiting[0].fail(fault.Timeout)
		require.NoError(t, publish(personWindow, 1))
	})
}
