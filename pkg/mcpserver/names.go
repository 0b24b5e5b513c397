package mcpserver

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/lookup"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
)

// hasCode reports whether err is a rejection with the given code.
func hasCode(err error, code errcode.Code) bool {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && rejected.Code == code
}

// channel returns the only channel that has text as its name or ID. The rules are those of [lookup.Channel],
// but the directory also serves a credential that is limited to channels.
func (w workspace) channel(ctx context.Context, text string) (api.Channel, error) {
	id, onlyID := strings.CutPrefix(text, lookup.IDPrefix)
	name := strings.TrimPrefix(text, "#")
	var queries []api.ChannelQuery
	if nostr.ValidChannelID(id) {
		queries = append(queries, api.ChannelQuery{IDs: []string{id}})
	}
	if !onlyID && !uuids.Valid(text) {
		queries = append(queries, api.ChannelQuery{Paging: api.Paging{Search: name, Limit: api.MaxDirectoryLimit}})
	}
	found := map[string]api.Channel{}
	matches := map[string]string{}
	for _, q := range queries {
		list, err := api.ListChannels.Call(ctx, w.relay, q)
		if err != nil {
			return api.Channel{}, err
		}
		for _, c := range list.Channels {
			if q.IDs != nil || strings.EqualFold(c.Name, name) {
				found[c.ID] = c
				matches[c.ID] = lookup.IDPrefix + c.ID
			}
		}
	}
	id, err := lookup.Only("channel", text, matches)
	return found[id], err
}

// destination is like channel, but also accepts the ID of a channel that the credential cannot read. It may
// still write there.
func (w workspace) destination(ctx context.Context, text string) (api.Channel, error) {
	c, err := w.channel(ctx, text)
	id, onlyID := strings.CutPrefix(text, lookup.IDPrefix)
	hidden := errors.Is(err, sdk.ErrNotFound) && (onlyID || uuids.Valid(text))
	if (hidden || hasCode(err, errcode.ScopeRequired)) && nostr.ValidChannelID(id) {
		return api.Channel{ID: id}, nil
	}
	return c, err
}

// channelLabel returns the text by which a model can name c.
func channelLabel(c *api.Channel) string {
	if c.Type == "dm" || len(c.Name) > maxName || c.Name == "" {
		return lookup.IDPrefix + c.ID
	}
	return "#" + oneLine(c.Name, maxName)
}

// user returns the only user who has text as their name or hex key.
func (w workspace) user(ctx context.Context, text string) (nostr.PubKey, error) {
	if key, err := nostr.ParsePubKey(text); err == nil {
		return key, nil
	}
	name := strings.TrimPrefix(text, "@")
	list, err := api.FindUsers.Call(ctx, w.relay, api.Paging{Search: name, Limit: api.MaxDirectoryLimit})
	if err != nil {
		return nostr.PubKey{}, err
	}
	matches := map[nostr.PubKey]string{}
	for _, u := range list.Users {
		if strings.EqualFold(u.Name, name) {
			matches[u.PubKey] = u.PubKey.String()
		}
	}
	return lookup.OnlyUser(ctx, w.relay, text, matches)
}

// messageID completes a short ID. It returns the zero ID for "".
func (w workspace) messageID(ctx context.Context, text string) (nostr.ID, error) {
	if text == "" {
		return nostr.ID{}, nil
	}
	if id, err := nostr.ParseID(text); err == nil {
		return id, nil
	}
	if !lookup.IsShortID(text) {
		return nostr.ID{}, fmt.Errorf("%.70q is not a message ID, which has 8 to 64 hex digits", text)
	}
	return lookup.Event(ctx, w.relay, text)
}

func (w workspace) message(ctx context.Context, text string) (sdk.Event, error) {
	id, err := w.messageID(ctx, text)
	if err != nil {
		return sdk.Event{}, err
	}
	return w.relay.Event(ctx, id)
}
