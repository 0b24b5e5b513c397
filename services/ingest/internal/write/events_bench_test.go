package write_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// BenchmarkCommit measures throughput on one connection for 500-byte channel messages with two
// tags.
func BenchmarkCommit(b *testing.B) {
	for _, size := range []int{1, 8, 64, 256, 1024} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			f := storetest.New(b)
			for i := range 10 {
				f.MustAccept(f.ValidatedEvent("owner", storetest.CreateChannel(nostrtest.Channel("c"+strconv.Itoa(i)))...))
			}
			// Sign once and vary the IDs in each round. Commit does not verify them.
			template := make([]*policy.ValidatedEvent, size)
			for i := range template {
				template[i] = f.ValidatedEvent("author "+strconv.Itoa(i%50), nostrtest.Kind(9),
					nostrtest.Channel("c"+strconv.Itoa(i%10)), nostrtest.Tag("p", strings.Repeat("a", 64)),
					nostrtest.Content(strings.Repeat("x", 120)+strconv.Itoa(i)))
			}
			round := 0
			for b.Loop() {
				batch := make([]*policy.ValidatedEvent, size)
				for i, c := range template {
					again, ev := *c, *c.Event
					for k := range 8 {
						ev.ID[k] ^= byte(uint64(round) >> (8 * k))
					}
					ev.CreatedAt += int64(round % 1000)
					again.Event = &ev
					batch[i] = &again
				}
				round++
				result, err := f.Events.Commit(b.Context(), batch)
				require.NoError(b, err)
				require.True(b, result.Verdicts[0].Accepted(), result.Verdicts[0].Message)
			}
			b.ReportMetric(float64(round*size)/b.Elapsed().Seconds(), "events/s")
		})
	}
}

// BenchmarkCommit_WithTargets measures replies, including thread summaries, and reactions that
// inherit their channel.
func BenchmarkCommit_WithTargets(b *testing.B) {
	const size, channels = 256, 10
	f := storetest.New(b).WithKey()
	messages := make([]*policy.ValidatedEvent, channels)
	for i := range messages {
		f.CreateChannel("c" + strconv.Itoa(i))
		messages[i] = f.Chat("owner", "c"+strconv.Itoa(i), "first")
	}
	f.MustAccept(messages...)
	for name, template := range map[string]func(i int, target *policy.ValidatedEvent) *policy.ValidatedEvent{
		"replies": func(i int, target *policy.ValidatedEvent) *policy.ValidatedEvent {
			return f.Chat("author "+strconv.Itoa(i%50), target.Channel, strings.Repeat("x", 120)+strconv.Itoa(i), reply(target))
		},
		"reactions": func(i int, target *policy.ValidatedEvent) *policy.ValidatedEvent {
			return newReaction(f, "author "+strconv.Itoa(i), "+", storetest.E(target))
		},
	} {
		round := 0 // shared across runs to keep IDs unique
		b.Run(name, func(b *testing.B) {
			list := make([]*policy.ValidatedEvent, size)
			for i := range list {
				list[i] = template(i, messages[i%channels])
			}
			before := round
			for b.Loop() {
				batch := make([]*policy.ValidatedEvent, size)
				for i, c := range list {
					again, ev := *c, *c.Event
					for k := range 8 {
						ev.ID[k] ^= byte(uint64(round) >> (8 * k))
					}
					again.Event = &ev
					if c.Reaction != nil {
						again.Reaction = &policy.Reaction{Target: c.Reaction.Target, Emoji: strconv.Itoa(round)}
					}
					batch[i] = &again
				}
				round++
				result, err := f.Events.Commit(b.Context(), batch)
				require.NoError(b, err)
				require.True(b, result.Verdicts[0].Accepted(), result.Verdicts[0].Message)
			}
			b.ReportMetric(float64((round-before)*size)/b.Elapsed().Seconds(), "events/s")
		})
	}
}
