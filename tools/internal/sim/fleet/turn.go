package fleet

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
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

// contextReplies is the number of a thread's replies that a harness shows to its model.
const contextReplies = 12

// readKinds are the messages that a harness reads.
var readKinds = kinds(nostr.KindChat, 40002)

// turnMarks are the reactions that mean "seen" and "working".
var turnMarks = []string{"👀", "💬"}

func newest(channel string, limit int) filter {
	return filter{"kinds": readKinds, "#h": []string{channel}, "limit": limit}
}

// takeTurn reads the context of a channel's latest message, marks it with two reactions, works, replies, and removes
// the reactions. In an empty channel, it only works and posts. Each operation records its own error.
func (u *user) takeTurn(ctx context.Context, random *rand.Rand, channel string) {
	found, err := u.turnRead(ctx, "turn_read", newest(channel, 1))
	if err != nil {
		return
	}
	prompt := &nostr.Event{PubKey: u.device.Config.PubKey()}
	reply := sdk.NewMessage(channel, "")
	var marks []string
	if len(found) > 0 {
		prompt = found[0]
		reply = sdk.Reply(prompt, "")
		marks = turnMarks
	}
	if !sdk.Parent(prompt).IsZero() {
		u.readThread(ctx, channel, sdk.Parent(reply))
	}
	for _, f := range []filter{
		{"kinds": kinds(nostr.KindChannelMetadata), "#d": []string{channel}, "limit": 1},
		{"kinds": kinds(nostr.KindProject), "#buzz-channel": []string{channel}},
		{"kinds": kinds(nostr.KindGitRepository), "#buzz-channel": []string{channel}},
		{"kinds": kinds(nostr.KindMetadata), "authors": []string{prompt.PubKey.String()}},
	} {
		_, _ = u.turnRead(ctx, "turn_context", f)
	}
	for _, mark := range marks {
		if ctx.Err() == nil {
			_ = u.post(ctx, "turn_reaction", time.Now(), sdk.React(prompt, mark))
		}
	}
	u.work(ctx, random, channel, reply)
	if ctx.Err() != nil {
		return
	}
	_ = u.post(ctx, "turn_reply", time.Now(), reply)
	// A harness looks for its reactions once for each. The first search finds them all.
	for range marks {
		own, _ := u.turnRead(ctx, "turn_read",
			filter{"kinds": kinds(nostr.KindReaction), "authors": u.self, "#e": []string{prompt.ID.String()}})
		for _, mark := range own {
			_ = u.post(ctx, "turn_reaction", time.Now(), sdk.Delete(mark, mark.PubKey, ""))
		}
	}
}

func (u *user) turnRead(ctx context.Context, op string, filters ...filter) (events []*nostr.Event, err error) {
	err = u.try(ctx, op, time.Now(), httpTimeout, func(ctx context.Context) (err error) {
		events, err = u.events(ctx, filters...)
		return err
	})
	return events, err
}

// readThread reads a root with its newest replies, and counts the replies if there are more.
func (u *user) readThread(ctx context.Context, channel string, root nostr.ID) {
	ids := []string{root.String()}
	replies := newest(channel, contextReplies+1).With("#e", ids)
	own := replies.With("authors", u.self).With("limit", 1)
	found, _ := u.turnRead(ctx, "turn_context", filter{"ids": ids}, replies, own)
	distinct := map[nostr.ID]bool{}
	for _, event := range found {
		distinct[event.ID] = true
	}
	delete(distinct, root)
	if len(distinct) <= contextReplies {
		return
	}
	_ = u.try(ctx, "turn_context", time.Now(), httpTimeout, func(ctx context.Context) error {
		body, err := json.Marshal([]filter{replies.With("limit", 0)})
		if err == nil {
			_, err = api.CountEvents.Call(ctx, u.device.HTTP, body)
		}
		return err
	})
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
			return u.complete(ctx, "turn_read", due, httpTimeout, u.fetch(newest(channel, 50)))
		})
	}
	sleepUntil(ctx, start.Add(length.Duration()))
	streams.Wait()
}
