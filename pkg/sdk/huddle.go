package sdk

import (
	"context"
	"encoding/json"
	"slices"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Huddle is a voice room in progress.
type Huddle struct {
	// ID is the ID of the backing channel, and Channel is the channel in which the huddle was started.
	ID        string       `json:"id"`
	Channel   string       `json:"channel"`
	StartedBy nostr.PubKey `json:"started_by"`
	StartedAt time.Time    `json:"started_at"`
	// Participants lists the connected keys, each once.
	Participants []nostr.PubKey `json:"participants"`
}

// huddleContent is the content of kinds 48100 to 48103.
type huddleContent struct {
	ID        string `json:"ephemeral_channel_id"`
	Admission string `json:"admission_id,omitempty"`
}

func huddleCommand(k nostr.Kind, channel, id string) *nostr.Event {
	event := &nostr.Event{Kind: k, Tags: nostr.Tags{{"h", channel}}}
	content, _ := json.Marshal(huddleContent{ID: id}) // strings cannot fail
	event.Content = string(content)
	return event
}

// StartHuddle starts a huddle in a channel and returns its ID. The relay closes the huddle unless a
// user joins within a minute.
func (c *Client) StartHuddle(ctx context.Context, channel string) (id string, err error) {
	id = uuid.New().String()
	backing := CreateChannel(ChannelOptions{ID: id, Name: "huddle-" + id[:8], Private: true})
	backing.Tags = append(backing.Tags, nostr.Tag{"ttl", "3600"})
	if _, err := c.Publish(ctx, backing); err != nil {
		return "", err
	}
	if _, err := c.Publish(ctx, huddleCommand(nostr.KindHuddleStarted, channel, id)); err != nil {
		_, _ = c.Publish(ctx, DeleteChannel(id)) // otherwise the relay archives it after an hour
		return "", err
	}
	return id, nil
}

// EndHuddle builds a command that ends a huddle for everyone. The relay accepts it from the user who
// started the huddle, and from the channel's owners and admins.
func EndHuddle(channel, id string) *nostr.Event {
	return huddleCommand(nostr.KindHuddleEnded, channel, id)
}

// huddleHistory is the number of lifecycle events that Huddles reads.
const huddleHistory = 2000

// Huddles returns the huddles in progress in a channel, newest first. It considers the channel's latest
// 2,000 huddle events.
func (c *Client) Huddles(ctx context.Context, channel string) ([]Huddle, error) {
	filter := Tagged('h', []string{channel},
		nostr.KindHuddleStarted, nostr.KindHuddleJoined, nostr.KindHuddleLeft, nostr.KindHuddleEnded)
	filter.Limit = new(huddleHistory)
	events, err := Collect(c.Events(ctx, filter))
	if err != nil {
		return nil, err
	}
	contents := make([]huddleContent, len(events))
	over := map[huddleContent]bool{} // huddles that have ended, and admissions that have left
	for i, e := range events {
		_ = json.Unmarshal([]byte(e.Content), &contents[i]) // malformed content names no huddle
		if e.Kind == nostr.KindHuddleEnded {
			contents[i].Admission = ""
		}
		if e.Kind == nostr.KindHuddleEnded || e.Kind == nostr.KindHuddleLeft {
			over[contents[i]] = true
		}
	}
	present := map[string][]nostr.PubKey{}
	for i, e := range events {
		p, _ := e.Tags.First("p")
		key, err := nostr.ParsePubKey(p)
		id := contents[i].ID
		if err == nil && e.Kind == nostr.KindHuddleJoined && !over[contents[i]] && !slices.Contains(present[id], key) {
			present[id] = append(present[id], key)
		}
	}
	huddles := []Huddle{}
	for i, e := range events {
		if id := contents[i].ID; e.Kind == nostr.KindHuddleStarted && id != "" && !over[huddleContent{ID: id}] {
			huddles = append(huddles, Huddle{
				ID: id, Channel: channel, StartedBy: e.PubKey, StartedAt: time.Unix(e.CreatedAt, 0).UTC(),
				Participants: append([]nostr.PubKey{}, present[id]...),
			})
		}
	}
	return huddles, nil
}
