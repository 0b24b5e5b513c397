package sdk

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Info is part of the relay's information document (NIP-11).
type Info struct {
	// Software is the URL of the relay's project.
	Software string `json:"software"`
	// Self is the key that signs the relay's events, or zero if it has none.
	Self       nostr.PubKey `json:"self"`
	Limitation struct {
		// MaxSubscriptions is the limit per connection, or 0 if it is unknown.
		MaxSubscriptions int `json:"max_subscriptions"`
	} `json:"limitation"`
}

// Info returns the relay's information document.
func (c *Client) Info(ctx context.Context) (info Info, err error) {
	err = c.Send(ctx, api.Request{Route: api.GetInfo, Path: api.GetInfo.Path()}, &info)
	return info, err
}
