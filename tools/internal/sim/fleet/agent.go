package fleet

import (
	"context"
	"encoding/base64"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// runAgent polls and posts over HTTP, and sends observer frames (NIP-AO) over a WebSocket.
func runAgent(ctx context.Context, u *user, due time.Time) {
	rates := u.run.Agent
	u.poisson(ctx, "poll", rates.Poll.PerHour(), func(due time.Time, random *rand.Rand) error {
		lastHour := filter{"since": due.Add(-time.Hour).Unix(), "limit": 20}
		messages := lastHour.With("kinds", kinds(nostr.KindChat)).With("#h", []string{pick(random, u.channels)})
		return u.complete(ctx, "agent_poll", due, httpTimeout, u.fetch(messages, lastHour.With("#p", u.self)))
	})
	u.poisson(ctx, "message", rates.Messages, func(due time.Time, random *rand.Rand) error {
		return u.say(ctx, u.post, "agent_message", due, sdk.NewMessage(pick(random, u.channels), ""), random)
	})
	u.startRevising(ctx, u.post, rates.Edits, rates.Deletes)
	u.poisson(ctx, "frame", rates.Frames, func(due time.Time, random *rand.Rand) error {
		return u.publish(ctx, "observer_frame", due, u.observerFrame(random, idleFrameBytes))
	})
	u.poisson(ctx, "presence", rates.Presence.PerHour(), func(due time.Time, _ *rand.Rand) error {
		return u.publish(ctx, "presence", due, sdk.SetPresence("online"))
	})
	if rates.Turn.Rate > 0 {
		u.run.spawn(func() { u.runTurns(ctx) })
	}
	u.stayConnected(ctx, due, func(ctx context.Context, s *socket) {
		u.awaitMentions(ctx, s)
		select {
		case <-ctx.Done():
		case <-s.Done():
		}
	})
}

// promptKinds can mention an agent in a channel.
var promptKinds = kinds(nostr.KindChat, nostr.KindMessageEdit, 46010, nostr.KindMessageReminder)

// awaitMentions subscribes to the agent's notices, and optionally once for each channel, as an agent's harness does.
func (u *user) awaitMentions(ctx context.Context, s *socket) {
	filters := []filter{u.notices()}
	for _, channel := range u.channels {
		if u.run.Agent.Subscriptions {
			filters = append(filters, filter{"kinds": promptKinds, "#h": []string{channel}, "#p": u.self, "limit": 0})
		}
	}
	for _, mentions := range filters {
		err := u.open(ctx, s, "subscribe_eose", &subscription{filters: []filter{mentions}})
		if err != nil && !errors.Is(err, errTimeout) {
			return
		}
	}
}

// idleFrameBytes is the size of an observer frame outside a turn, before encryption.
const idleFrameBytes = 256

// observerFrame returns a frame whose random content a relay cannot distinguish from a NIP-44 message of size bytes.
func (u *user) observerFrame(random *rand.Rand, size int) *nostr.Event {
	const (
		version  = 2
		overhead = 1 + 32 + 2 + 32 // the version, the nonce, the length and the MAC
	)
	payload := []byte{version}
	for len(payload) < overhead+size {
		payload = append(payload, byte(random.Uint32()))
	}
	return &nostr.Event{
		Kind: nostr.KindAgentFrame, Content: base64.StdEncoding.EncodeToString(payload),
		Tags: nostr.Tags{{"p", u.run.pubKey(u.run.OwnerOf(u.Member))}, {"agent", u.self[0]}, {"frame", "telemetry"}},
	}
}

// startHotAuthor replies to and reads the hot thread over HTTP.
func startHotAuthor(ctx context.Context, u *user) {
	schedule := func(name string, perHour float64, do func(time.Time, *nostr.Event) error) {
		u.poisson(ctx, name, perHour, func(due time.Time, _ *rand.Rand) error {
			roots, err := u.findRoots(ctx, "thread_fetch", u.channels[0], scenario.HotThreadTag)
			if err != nil {
				return err
			}
			return do(due, roots[0])
		})
	}
	schedule("reply", u.run.HotThread.Replies, func(due time.Time, root *nostr.Event) error {
		return u.post(ctx, "hot_reply", due, sdk.Reply(root, ""))
	})
	schedule("fetch", u.run.HotThread.Fetches, func(due time.Time, root *nostr.Event) error {
		replies := sim.Messages(u.channels[0]).With("#e", []string{root.ID.String()}).With("limit", 100)
		return u.complete(ctx, "thread_fetch", due, httpTimeout, u.fetch(replies))
	})
}
