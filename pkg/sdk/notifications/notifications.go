// Package notifications manages a user's notification preferences, devices and email address.
package notifications

import (
	"context"
	"net/http"
	"net/url"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// Client adds the notification operations to an SDK client.
type Client struct{ relay *sdk.Client }

// For returns the Client that acts as the user of relay.
func For(relay *sdk.Client) Client { return Client{relay} }

func (c Client) call(
	ctx context.Context, method, path string, request any,
) (account api.NotificationAccount, err error) {
	err = c.relay.Call(ctx, method, "/api/notifications"+path, request, &account)
	return account, err
}

// Account returns the user's notification preferences, devices and email address. The methods
// that change them return the same.
func (c Client) Account(ctx context.Context) (api.NotificationAccount, error) {
	return c.call(ctx, http.MethodGet, "", nil)
}

// SetPreferences changes the fields and channels that change names.
func (c Client) SetPreferences(
	ctx context.Context, change api.PreferencesChange,
) (api.NotificationAccount, error) {
	return c.call(ctx, http.MethodPost, "/preferences", change)
}

// SetSettings changes the community's settings. It requires an owner or admin.
func (c Client) SetSettings(
	ctx context.Context, settings api.NotificationSettings,
) (api.NotificationAccount, error) {
	return c.call(ctx, http.MethodPut, "/settings", settings)
}

// AddDevice registers a Web Push subscription that was created for the account's PushKey.
func (c Client) AddDevice(ctx context.Context, s api.PushSubscription) (api.NotificationAccount, error) {
	return c.call(ctx, http.MethodPost, "/devices", s)
}

// RemoveDevice stops push notifications to one of the user's devices.
func (c Client) RemoveDevice(ctx context.Context, id string) (api.NotificationAccount, error) {
	return c.call(ctx, http.MethodDelete, "/devices/"+url.PathEscape(id), nil)
}

// SetEmail asks for digests at an address. If the result lists the address as pending, the relay
// mails it a code for VerifyEmail.
func (c Client) SetEmail(ctx context.Context, address string) (api.NotificationAccount, error) {
	return c.call(ctx, http.MethodPut, "/email", api.EmailRequest{Address: address})
}

// VerifyEmail confirms the pending address. A code allows five attempts within an hour.
func (c Client) VerifyEmail(ctx context.Context, code string) (api.NotificationAccount, error) {
	return c.call(ctx, http.MethodPost, "/email/verify", api.EmailVerification{Code: code})
}

// RemoveEmail deletes the user's verified and pending addresses.
func (c Client) RemoveEmail(ctx context.Context) (api.NotificationAccount, error) {
	return c.call(ctx, http.MethodDelete, "/email", nil)
}
