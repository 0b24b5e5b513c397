package live

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"pgregory.net/rapid"

	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// recorder is a Target that records its events, each of which is one byte.
type recorder struct {
	Target
	got []byte
}

func (c *recorder) Deliver(batch *hub.Batch) {
	for _, e := range batch.Events() {
		c.got = append(c.got, e.Raw()...)
	}
}

// streamed is an event in a stream.
type streamed struct {
	event     byte
	at        position
	journaled bool
}

// drawStreams generates the contents of successive epochs. Each event of a lost epoch is
// recoverable from Postgres, republished in the next epoch, or both.
func drawStreams(t *rapid.T) (epochs [][]streamed, all []byte) {
	var republished []byte
	for epoch := range uint64(rapid.IntRange(2, maxLostEpochs+1).Draw(t, "epochs")) {
		for range rapid.IntRange(0, 5).Draw(t, "new events") {
			republished, all = append(republished, byte(len(all))), append(all, byte(len(all)))
		}
		order := rapid.Permutation(republished).Draw(t, "order")
		republished = nil
		var stream []streamed
		for i, event := range order {
			fate := rapid.SampledFrom([]string{"journal", "again", "both"}).Draw(t, "fate")
			stream = append(stream, streamed{event, position{epoch: epoch + 1, sequence: uint64(i + 1)}, fate != "again"})
			if fate != "journal" {
				republished = append(republished, event)
			}
		}
		epochs = append(epochs, stream)
	}
	return epochs, all
}

// Attachments are at different positions when a stream is lost, and catch up in any interleaving.
func TestDeliver_ExactlyOnceAcrossLostStreams(t *testing.T) {
	m, err := metrics.New(noop.NewMeterProvider().Meter(""))
	require.NoError(t, err)
	rapid.Check(t, func(t *rapid.T) {
		epochs, all := drawStreams(t)
		lv, l := New(Config{Partitions: 1}, nil, nil, m), &link{parts: map[uint32]*progress{}}
		recorders := []*recorder{{}, {}, {}}
		var scripts [][]*fanoutv1.Delivery
		for _, c := range recorders {
			a := &Attachment{spec: Spec{Target: c}, last: cursor{events: {epoch: 1}}}
			handle := lv.bindings.Add(&binding{att: a, link: l})
			var script []*fanoutv1.Delivery
			for i, stream := range epochs {
				received := len(stream)
				if i < len(epochs)-1 {
					received = rapid.IntRange(0, received).Draw(t, "received")
				}
				for j, s := range stream {
					if j < received || s.journaled {
						script = append(script, &fanoutv1.Delivery{
							Stream: commonv1.Stream_STREAM_EVENTS, Position: s.at.proto(), Handles: []uint64{handle},
							Recovered: j >= received,
							Envelope:  &commonv1.Envelope{Header: header(1, int(s.event)), Raw: []byte{s.event}},
						})
					}
				}
			}
			scripts = append(scripts, script)
		}
		for len(scripts) > 0 {
			i := rapid.IntRange(0, len(scripts)-1).Draw(t, "next attachment")
			if len(scripts[i]) == 0 {
				scripts = slices.Delete(scripts, i, i+1)
				continue
			}
			l.collect(lv, scripts[i][0])
			scripts[i] = scripts[i][1:]
		}
		l.flush(lv)
		for _, c := range recorders {
			require.ElementsMatch(t, all, c.got)
		}
	})
}

// confirmedBinding returns a binding that its node has just confirmed.
func confirmedBinding(lv *Live, l *link, from cursor) *binding {
	s := &binding{att: &Attachment{}, link: l}
	s.handle = lv.bindings.Add(s)
	l.onAttached(lv, &fanoutv1.Attached{Handle: s.handle, From: from.proto()})
	return s
}

// The loop can start a migration before it learns that the node dropped the binding.
func TestSyncPosition_IgnoresProgressAfterBindingIsLost(t *testing.T) {
	lv, l := New(Config{Partitions: 1}, nil, nil, nil), &link{parts: map[uint32]*progress{}}
	s := confirmedBinding(lv, l, cursor{events: {epoch: 1, sequence: 1}})
	received := cursor{events: {epoch: 1, sequence: 2}}
	l.advance(0, received, 0)
	l.onLost(lv, &fanoutv1.Lost{Handles: []uint64{s.handle}})
	l.advance(0, cursor{events: {epoch: 1, sequence: 3}}, 0)
	s.syncPosition()
	require.Equal(t, received, s.att.last)
}

func TestSyncPosition_FollowsStreamRestoredFromBackup(t *testing.T) {
	before, back := cursor{events: {epoch: 2, sequence: 9}}, cursor{events: {epoch: 1, sequence: 3}}
	lv, l := New(Config{Partitions: 1}, nil, nil, nil), &link{parts: map[uint32]*progress{}}
	l.advance(0, before, 0)
	s := confirmedBinding(lv, l, back)
	s.syncPosition()
	require.Equal(t, back, s.att.last)

	l.advance(0, before, 0)
	l.advance(0, back, l.count())
	s.syncPosition()
	require.Equal(t, back, s.att.last, "a watermark must also rewind the link")
}
