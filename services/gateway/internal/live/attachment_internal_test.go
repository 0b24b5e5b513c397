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

// tally is a Target that records its events, each of which is one byte.
type tally struct {
	Target
	got []byte
}

func (c *tally) Deliver(run *hub.Run) {
	for _, e := range run.Events() {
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
func drawStreams(t *rapid.T) (incarnations [][]streamed, all []byte) {
	var again []byte
	for epoch := range uint64(rapid.IntRange(2, rememberedEpochs+1).Draw(t, "epochs")) {
		for range rapid.IntRange(0, 5).Draw(t, "new events") {
			again, all = append(again, byte(len(all))), append(all, byte(len(all)))
		}
		order := rapid.Permutation(again).Draw(t, "order")
		again = nil
		var stream []streamed
		for i, event := range order {
			fate := rapid.SampledFrom([]string{"journal", "again", "both"}).Draw(t, "fate")
			stream = append(stream, streamed{event, position{epoch: epoch + 1, sequence: uint64(i + 1)}, fate != "again"})
			if fate != "journal" {
				again = append(again, event)
			}
		}
		incarnations = append(incarnations, stream)
	}
	return incarnations, all
}

// Attachments are at different positions when a stream is lost, and catch up in any interleaving.
func TestDeliver_ExactlyOnceAcrossLostStreams(t *testing.T) {
	m, err := metrics.New(noop.NewMeterProvider().Meter(""))
	require.NoError(t, err)
	rapid.Check(t, func(t *rapid.T) {
		incarnations, all := drawStreams(t)
		lv, l := New(Config{Partitions: 1}, nil, nil, m), &link{parts: map[uint32]*progress{}}
		tallies := []*tally{{}, {}, {}}
		var scripts [][]*fanoutv1.Delivery
		for _, c := range tallies {
			a := &Attachment{spec: Spec{Target: c}, last: cursor{events: {epoch: 1}}}
			handle := lv.seats.Add(&seat{att: a, link: l})
			var script []*fanoutv1.Delivery
			for i, stream := range incarnations {
				had := len(stream)
				if i < len(incarnations)-1 {
					had = rapid.IntRange(0, had).Draw(t, "received")
				}
				for j, s := range stream {
					if j < had || s.journaled {
						script = append(script, &fanoutv1.Delivery{
							Stream: commonv1.Stream_STREAM_EVENTS, Position: s.at.proto(), Handles: []uint64{handle}, Recovered: j >= had,
							Envelope: &commonv1.Envelope{Header: header(1, int(s.event)), Raw: []byte{s.event}},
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
			l.gather(lv, scripts[i][0])
			scripts[i] = scripts[i][1:]
		}
		l.deliver(lv)
		for _, c := range tallies {
			require.ElementsMatch(t, all, c.got)
		}
	})
}

// seated returns a binding that its node has just confirmed.
func seated(lv *Live, l *link, from cursor) *seat {
	s := &seat{att: &Attachment{}, link: l}
	s.handle = lv.seats.Add(s)
	l.attached(lv, &fanoutv1.Attached{Handle: s.handle, From: from.proto()}, l.count())
	return s
}

// The loop can start a migration before it learns that the node dropped the binding.
func TestSyncPosition_IgnoresProgressAfterBindingIsLost(t *testing.T) {
	lv, l := New(Config{Partitions: 1}, nil, nil, nil), &link{parts: map[uint32]*progress{}}
	s := seated(lv, l, cursor{events: {epoch: 1, sequence: 1}})
	had := cursor{events: {epoch: 1, sequence: 2}}
	l.advance(0, had, 0)
	l.lost(lv, &fanoutv1.Lost{Handles: []uint64{s.handle}})
	l.advance(0, cursor{events: {epoch: 1, sequence: 3}}, 0)
	s.settle()
	require.Equal(t, had, s.att.last)
}

func TestSyncPosition_FollowsStreamRestoredFromBackup(t *testing.T) {
	before, back := cursor{events: {epoch: 2, sequence: 9}}, cursor{events: {epoch: 1, sequence: 3}}
	lv, l := New(Config{Partitions: 1}, nil, nil, nil), &link{parts: map[uint32]*progress{}}
	l.advance(0, before, 0)
	s := seated(lv, l, back)
	s.settle()
	require.Equal(t, back, s.att.last)

	l.advance(0, before, 0)
	l.advance(0, back, l.count())
	s.settle()
	require.Equal(t, back, s.att.last, "a watermark must also rewind the link")
}
