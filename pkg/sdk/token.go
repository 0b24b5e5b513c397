package sdk

import (
	"context"
	"net/http"
	"net/url"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// CreateToken creates an API token. Its Secret, which goes in Config.Token, cannot be retrieved
// later.
func (c *Client) CreateToken(ctx context.Context, request api.TokenRequest) (token api.Token, err error) {
	err = c.Call(ctx, http.MethodPost, "/api/tokens", request, &token)
	return token, err
}

// Tokens returns issuer's unexpired API tokens, oldest first. Only owners and admins may list
// another user's tokens, and do not see their channels.
func (c *Client) Tokens(ctx context.Context, issuer nostr.PubKey) ([]api.Token, error) {
	var list api.TokenList
	err := c.Call(ctx, http.MethodGet, "/api/tokens?issuer="+issuer.String(), nil, &list)
	return list.Tokens, err
}

// RevokeToken revokes an API token immediately. The user must be its issuer, an owner or an admin.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.Call(ctx, http.MethodDelete, "/api/tokens/"+url.PathEscape(id), nil, &struct{}{})
}
