package sdk

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// maxPutUsers is the number of users that one command can make readers.
const maxPutUsers = 100

// Posters returns those who have the role member in a channel, except the user and the community's bots.
func (c *Client) Posters(ctx context.Context, channel string) ([]nostr.PubKey, error) {
	var keys []nostr.PubKey
	for m, err := range c.ListChannelMembers(ctx, api.ChannelMemberQuery{Channel: channel}) {
		if err != nil {
			return nil, err
		}
		if m.Role == "member" && m.PubKey != c.PubKey() {
			keys = append(keys, m.PubKey)
		}
	}
	bots := map[nostr.PubKey]bool{}
	for chunk := range slices.Chunk(keys, api.MaxNameLookup) {
		if err := c.Retry(ctx, isRateLimited, func() error {
			list, err := api.LookUpNames.Call(ctx, c, api.NameLookup{PubKeys: chunk})
			for _, name := range list.Names {
				bots[name.PubKey] = name.Bot
			}
			return err
		}); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(keys, func(key nostr.PubKey) bool { return bots[key] }), nil
}

// MakeReaders gives members of a channel the role guest, with one command for each 100. They must not be its owners
// or admins.
func (c *Client) MakeReaders(ctx context.Context, channel string, members ...nostr.PubKey) error {
	done := 0
	for chunk := range slices.Chunk(members, maxPutUsers) {
		if err := c.Retry(ctx, isRateLimited, func() error {
			_, err := c.Publish(ctx, Mention(newCommand(nostr.KindPutUser, "h", channel, "role", "guest"), chunk...))
			return err
		}); err != nil {
			return fmt.Errorf("only %d of %d members became readers: %w", done, len(members), err)
		}
		done += len(chunk)
	}
	return nil
}
