package sdk

import (
	"context"
	"net/http"
	"net/url"

	"github.com/apiary-relay/apiary/pkg/nostr/notification"
)

func (c *Client) notifications(
	ctx context.Context, method, path string, request any,
) (account notification.Account, err error) {
	err = c.Call(ctx, method, "/api/notifications"+path, request, &account)
	return account, err
}

// Notifications returns the user's notification preferences, devices and email address. The methods
// that change them return the same.
func (c *Client) Notifications(ctx context.Context) (notification.Account, error) {
	return c.notifications(ctx, http.MethodGet, "", nil)
}

// SetNotificationPreferences changes the fields and channels that change names.
func (c *Client) SetNotificationPreferences(
	ctx context.Context, change notification.Change,
) (notification.Account, error) {
	return c.notifications(ctx, http.MethodPost, "/preferences", change)
}

// SetNotificationSettings changes the community's settings. It requires an owner or admin.
func (c *Client) SetNotificationSettings(
	ctx context.Context, settings notification.Settings,
) (notification.Account, error) {
	return c.notifications(ctx, http.MethodPut, "/settings", settings)
}

// AddDevice registers a Web Push subscription that was created for the account's PushKey.
func (c *Client) AddDevice(ctx context.Context, s notification.Subscription) (notification.Account, error) {
	return c.notifications(ctx, http.MethodPost, "/devices", s)
}

// RemoveDevice stops push notifications to one of the user's devices.
func (c *Client) RemoveDevice(ctx context.Context, id string) (notification.Account, error) {
	return c.notifications(ctx, http.MethodDelete, "/devices/"+url.PathEscape(id), nil)
}

// SetEmail asks for digests at an address. If the result lists the address as pending, the relay
// mails it a code for VerifyEmail.
func (c *Client) SetEmail(ctx context.Context, address string) (notification.Account, error) {
	return c.notifications(ctx, http.MethodPut, "/email", notification.AddressRequest{Address: address})
}

// VerifyEmail confirms the pending address. A code allows five attempts within an hour.
func (c *Client) VerifyEmail(ctx context.Context, code string) (notification.Account, error) {
	return c.notifications(ctx, http.MethodPost, "/email/verify", notification.Verification{Code: code})
}

// RemoveEmail deletes the user's verified and pending addresses.
func (c *Client) RemoveEmail(ctx context.Context) (notification.Account, error) {
	return c.notifications(ctx, http.MethodDelete, "/email", nil)
}
