package fleet

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// visibilityPrefix marks the operations that wait for the search index, and therefore have their own latency limit.
const visibilityPrefix = "search_visibility_"

// probeVisibility runs one probe at a time as the first human, until ctx ends.
func (r *Fleet) probeVisibility(ctx context.Context) {
	u := newUser(r, r.Humans()[0])
	u.opPrefix = ""
	interval := scenario.Seconds(60 / r.Search.Visibility.Rate).Duration()
	for due := time.Now().Add(min(interval, 2*time.Second)); sleepUntil(ctx, due); {
		due = time.Now().Add(interval)
		u.probeOnce(ctx)
	}
}

// probeOnce posts, edits and deletes a message, and waits for search to reflect each change.
func (u *user) probeOnce(ctx context.Context) {
	newWord := func() string { return "probe" + strings.ToLower(rand.Text()) }
	word := newWord()
	message := sdk.NewMessage(u.channels[0], "visibility "+word)
	versions := []*nostr.Event{message}
	// change publishes an event, and polls until a search for word finds one of the versions, or none.
	change := func(op string, event *nostr.Event, wanted bool) bool {
		event.CreatedAt = time.Now().Unix()
		u.signer.Sign(event)
		probe := u.run.Search.Visibility
		return u.try(ctx, visibilityPrefix+op, time.Now(), probe.Timeout.Duration(), func(ctx context.Context) error {
			if _, err := u.device.HTTP.Publish(ctx, event); err != nil {
				return err
			}
			for {
				hits, err := u.events(ctx, fullText(word, 10).With("#h", u.channels[:1]))
				found := slices.ContainsFunc(hits, func(hit *nostr.Event) bool {
					return slices.ContainsFunc(versions, func(v *nostr.Event) bool { return v.ID == hit.ID })
				})
				if err == nil && found == wanted {
					return nil
				}
				if !lifecycle.Sleep(ctx, probe.Poll.Duration()) {
					return ctx.Err()
				}
			}
		}) == nil
	}
	if !change("publish", message, true) {
		return
	}
	if u.run.Search.Visibility.CheckEdits {
		word = newWord()
		edit, _ := sdk.Edit(message, "visibility "+word) // the message has a channel
		versions = append(versions, edit)
		if !change("edit", edit, true) {
			return
		}
	}
	change("delete", sdk.Delete(message, message.PubKey, ""), false)
}
