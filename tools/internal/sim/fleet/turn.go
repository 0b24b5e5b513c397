package fleet

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// runTurns alternates between idle periods and turns until ctx ends.
func (u *user) runTurns(ctx context.Context) {
	random := u.Rand("turn")
	for lifecycle.Sleep(ctx, exponential(random, scenario.Seconds(3600/u.run.Agent.Turn.Rate/u.speed))) {
		u.takeTurn(ctx, random, pick(random, u.channels))
	}
}

// takeTurn reads a channel, marks its latest message with two reactions, works, replies, and removes the
// reactions. In an empty channel, it only works and posts. Each operation records its own error.
func (u *user) takeTurn(ctx context.Context, random *rand.Rand, channel string) {
	var prompt *nostr.Event
	err := u.try(ctx, "turn_read", time.Now(), httpTimeout, func(ctx context.Context) error {
		found, err := u.query(ctx, channelWindow(channel))
		if len(found) > 0 {
			prompt, err = wire.DecodeEvent(found[0], wire.DefaultLimits())
		}
		return err
	})
	if err != nil {
		return
	}
	reply := sdk.NewMessage(channel, "")
	var marks []*nostr.Event
	if prompt != nil && prompt.Kind == nostr.KindChat {
		reply = sdk.Reply(prompt, "")
		for _, emoji := range []string{"👀", "💬"} {
			// The relay would reject a repeated reaction, if an earlier turn has left it behind.
			mark := sdk.React(prompt, emoji+time.Now().Format("150405.000000"))
			if u.post(ctx, "turn_reaction", time.Now(), mark) == nil {
				marks = append(marks, mark)
			}
		}
	}
	u.work(ctx, random, channel, reply)
	if ctx.Err() != nil {
		return
	}
	_ = u.post(ctx, "turn_reply", time.Now(), reply)
	for _, mark := range marks {
		_ = u.post(ctx, "turn_reaction", time.Now(), sdk.Delete(mark, mark.PubKey, ""))
	}
}

// work sends a turn's frames and typing indicators, and spreads its reads evenly over its length.
func (u *user) work(ctx context.Context, random *rand.Rand, channel string, reply *nostr.Event) {
	turn := u.run.Agent.Turn
	start := time.Now()
	length := turn.Mean * scenario.Seconds(0.5+random.Float64())
	var streams sync.WaitGroup
	repeat := func(first, interval scenario.Seconds, do func(due time.Time) error) {
		streams.Go(func() {
			for at := first; interval > 0 && at < length && sleepUntil(ctx, start.Add(at.Duration())); at += interval {
				_ = do(start.Add(at.Duration()))
			}
		})
	}
	repeat(0, turn.Frame, func(due time.Time) error { // only this stream uses random
		return u.publish(ctx, "observer_frame", due, u.observerFrame(random, turn.FrameBytes))
	})
	repeat(0, turn.Typing, func(due time.Time) error { return u.publish(ctx, "typing", due, sdk.Typing(reply)) })
	if turn.Reads > 0 {
		interval := length / scenario.Seconds(turn.Reads)
		repeat(interval/2, interval, func(due time.Time) error {
			return u.complete(ctx, "turn_read", due, httpTimeout, u.fetch(channelWindow(channel)))
		})
	}
	sleepUntil(ctx, start.Add(length.Duration()))
	streams.Wait()
}
