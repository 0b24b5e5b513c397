package sdk

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Profile is a user's description of themselves (kind 0). Names are not unique or verified.
type Profile struct {
	PubKey      nostr.PubKey `json:"pubkey"`
	Name        string       `json:"name,omitempty"`
	DisplayName string       `json:"display_name,omitempty"`
	About       string       `json:"about,omitempty"`
	Picture     string       `json:"picture,omitempty"`
	NIP05       string       `json:"nip05,omitempty"`
}

// Label returns the name to show for the user, which may be empty.
func (p Profile) Label() string { return cmp.Or(p.DisplayName, p.Name) }

func parseProfile(e Event) (p Profile) {
	_ = json.Unmarshal([]byte(e.Content), &p) // keep the fields that are valid
	p.PubKey = e.PubKey
	return p
}

// byAuthor returns the current event of a kind that has at most one per user.
func (c *Client) byAuthor(ctx context.Context, k nostr.Kind, users []nostr.PubKey) (events []Event, err error) {
	for chunk := range slices.Chunk(users, pageSize) {
		page, err := c.Query(ctx, nostr.Filter{Kinds: []nostr.Kind{k}, Authors: chunk})
		if err != nil {
			return nil, err
		}
		events = append(events, page...)
	}
	return events, nil
}

// Profiles returns one profile per user, in order. For a user without one, only PubKey is set.
func (c *Client) Profiles(ctx context.Context, users ...nostr.PubKey) ([]Profile, error) {
	profiles := map[nostr.PubKey]Profile{}
	for _, user := range users {
		profiles[user] = Profile{PubKey: user}
	}
	events, err := c.byAuthor(ctx, nostr.KindMetadata, slices.Collect(maps.Keys(profiles)))
	for _, event := range events {
		profiles[event.PubKey] = parseProfile(event)
	}
	return convert(users, func(user nostr.PubKey) Profile { return profiles[user] }), err
}

// Names returns the name to show for each user. A name that resembles an earlier user's name is
// marked. A replaced key gets the name of the person's current key.
func (c *Client) Names(ctx context.Context, users ...nostr.PubKey) (map[nostr.PubKey]string, error) {
	authors, err := c.authors(ctx, users)
	names := map[nostr.PubKey]string{}
	for _, user := range users {
		names[user] = authors[user].name
	}
	return names, err
}

// SearchProfiles returns the 50 profiles that best match a name or its beginning.
func (c *Client) SearchProfiles(ctx context.Context, name string) ([]Profile, error) {
	events, err := c.queryExtended(ctx, map[string]any{
		"kinds": []nostr.Kind{nostr.KindMetadata}, "search": name, "search_mode": "prefix", "limit": 50,
	})
	return convert(events, parseProfile), err
}

// ProfileUpdate changes a profile. Nil fields stay unchanged.
type ProfileUpdate struct {
	// Name sets both name and display_name.
	Name, About, Picture, NIP05 *string
}

// UpdateProfile changes the user's profile, keeping the fields and tags that other clients have
// set.
func (c *Client) UpdateProfile(ctx context.Context, u ProfileUpdate) (Receipt, error) {
	current, err := c.byAuthor(ctx, nostr.KindMetadata, []nostr.PubKey{c.PubKey()})
	if err != nil {
		return Receipt{}, err
	}
	event := &nostr.Event{Kind: nostr.KindMetadata}
	fields := map[string]any{}
	for _, old := range current {
		event.Tags = old.Tags
		event.CreatedAt = max(time.Now().Unix(), old.CreatedAt+1)
		var kept map[string]any
		_ = json.Unmarshal([]byte(old.Content), &kept) // malformed content is replaced
		maps.Copy(fields, kept)
	}
	if event.Tags.Count("auth") == 0 {
		event.Tags = append(event.Tags, c.cfg.AuthTags...) // clients read an agent's owner from its profile
	}
	for name, value := range map[string]*string{
		"name": u.Name, "display_name": u.Name, "about": u.About, "picture": u.Picture, "nip05": u.NIP05,
	} {
		if value != nil {
			fields[name] = *value
		}
	}
	content, err := json.Marshal(fields)
	if err != nil {
		return Receipt{}, err
	}
	event.Content = string(content)
	return c.Publish(ctx, event)
}

// SetPresence builds a presence update, such as "online", "away" or "offline". The status lasts
// until the user's last connection closes; see [Client.KeepPresence].
func SetPresence(status string) *nostr.Event {
	event := newCommand(nostr.KindPresence)
	event.Content = status
	return event
}

// KeepPresence publishes a status now and after each reconnect. It returns nil when ctx is done.
func (c *Client) KeepPresence(ctx context.Context, status string) error {
	delays := new(Backoff)
	err := c.retry(ctx, delays, IsTemporary, func() error {
		conn, err := c.socket(ctx)
		if err != nil {
			return err
		}
		if _, err := c.Publish(ctx, SetPresence(status)); err != nil {
			return err
		}
		delays.Reset()
		select {
		case <-conn.Done():
			return conn.Err()
		case <-ctx.Done():
			return nil
		}
	})
	return unlessDone(ctx, err)
}

// unlessDone drops the error of a call for which cancellation is the normal way to stop.
func unlessDone(ctx context.Context, err error) error {
	select {
	case <-ctx.Done():
		return nil
	default:
		return err
	}
}

// Presence returns each user's status, which is "offline" for users who are not connected.
func (c *Client) Presence(ctx context.Context, users ...nostr.PubKey) (map[nostr.PubKey]string, error) {
	events, err := c.byAuthor(ctx, nostr.KindPresence, users)
	if err != nil {
		return nil, err
	}
	statuses := map[nostr.PubKey]string{}
	for _, user := range users {
		statuses[user] = "offline"
	}
	for _, event := range events {
		p, _ := event.Tags.First("p")
		if user, err := nostr.ParsePubKey(p); err == nil {
			statuses[user] = event.Content
		}
	}
	return statuses, nil
}
