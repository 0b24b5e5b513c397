package sdk

import (
	"cmp"
	"context"
	"iter"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// pages iterates over the entries of all pages, from p.Cursor on. load must use the current value
// of p. An error stops the iteration.
func pages[T any](p *api.Paging, load func() (entries []T, next string, err error)) iter.Seq2[T, error] {
	start := p.Cursor
	if p.Limit == 0 {
		p.Limit = api.MaxDirectoryLimit
	}
	return func(yield func(T, error) bool) {
		p.Cursor = start
		for more := true; more; more = p.Cursor != "" {
			entries, next, err := load()
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, entry := range entries {
				if !yield(entry, nil) {
					return
				}
			}
			p.Cursor = next
		}
	}
}

// ListChannels iterates over all pages of [api.ListChannels].
func (c *Client) ListChannels(ctx context.Context, q api.ChannelQuery) iter.Seq2[api.Channel, error] {
	return pages(&q.Paging, func() ([]api.Channel, string, error) {
		page, err := api.ListChannels.Call(ctx, c, q)
		return page.Channels, page.Next, err
	})
}

// ListChannelMembers iterates over all pages of [api.ListChannelMembers].
func (c *Client) ListChannelMembers(ctx context.Context, q api.ChannelMemberQuery) iter.Seq2[api.User, error] {
	return pages(&q.Paging, func() ([]api.User, string, error) {
		page, err := api.ListChannelMembers.Call(ctx, c, q)
		return page.Users, page.Next, err
	})
}

// ListMembers iterates over all pages of [api.ListMembers].
func (c *Client) ListMembers(ctx context.Context, q api.UserQuery) iter.Seq2[api.User, error] {
	return pages(&q.Paging, func() ([]api.User, string, error) {
		page, err := api.ListMembers.Call(ctx, c, q)
		return page.Users, page.Next, err
	})
}

// FindUsers iterates over all pages of [api.FindUsers].
func (c *Client) FindUsers(ctx context.Context, p api.Paging) iter.Seq2[api.User, error] {
	return pages(&p, func() ([]api.User, string, error) {
		page, err := api.FindUsers.Call(ctx, c, p)
		return page.Users, page.Next, err
	})
}

// Labeled returns users with the names that [Client.Names] gives them. Use it before showing a list of people, whose
// names are otherwise as they chose them.
func (c *Client) Labeled(ctx context.Context, users []api.User) ([]api.User, error) {
	labels, err := c.labels(ctx, convert(users, func(u api.User) nostr.PubKey { return u.PubKey }))
	return convert(users, func(u api.User) api.User {
		u.Name = cmp.Or(labels[u.PubKey], u.Name)
		return u
	}), err
}
