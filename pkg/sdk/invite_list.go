package sdk

import (
	"context"
	"net/http"
	"net/url"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// OpenInvite is an invite that can still be claimed. The relay does not store its code.
type OpenInvite struct {
	// ID has 16 hex digits, and also identifies the invite in the audit log.
	ID string `json:"id"`
	// Role is "member" or "guest".
	Role      string       `json:"role"`
	CreatedBy nostr.PubKey `json:"created_by"`
	// ExpiresAt is in Unix seconds.
	ExpiresAt int64 `json:"expires_at"`
	// Uses is the number of claims so far. MaxUses is 0 for an unlimited invite.
	Uses    uint32 `json:"uses"`
	MaxUses uint32 `json:"max_uses,omitempty"`
}

// Invites returns the community's open invites, latest expiry first. It requires an owner or admin.
func (c *Client) Invites(ctx context.Context) ([]OpenInvite, error) {
	var response struct {
		Invites []OpenInvite `json:"invites"`
	}
	err := c.Call(ctx, http.MethodGet, "/api/invites", nil, &response)
	return response.Invites, err
}

// RevokeInvite makes an invite unusable. Those who have claimed it remain members. It requires an
// owner or admin, and returns [ErrNotFound] for an unknown ID.
func (c *Client) RevokeInvite(ctx context.Context, id string) error {
	return c.Call(ctx, http.MethodDelete, "/api/invites/"+url.PathEscape(id), nil, &struct{}{})
}
