package sdk

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

func groupPath(handle string) string { return "/api/groups/" + url.PathEscape(handle) }

// MentionGroups tags groups in an unsigned event, which notifies their members, and returns the
// event. A handle may start with "@".
func MentionGroups(event *nostr.Event, handles ...string) *nostr.Event {
	for _, handle := range handles {
		event.Tags = append(event.Tags, nostr.Tag{api.GroupTag, strings.TrimPrefix(handle, "@")})
	}
	return event
}

// Groups returns the community's groups of users, or a guest's own. If channel is not empty, it
// returns only the groups that are linked to that channel.
func (c *Client) Groups(ctx context.Context, channel string) ([]api.Group, error) {
	var list api.GroupList
	err := c.Call(ctx, http.MethodGet, "/api/groups?channel="+url.QueryEscape(channel), nil, &list)
	return list.Groups, err
}

// Group returns a group with its members and the linked channels that the user can see.
func (c *Client) Group(ctx context.Context, handle string) (group api.GroupDetails, err error) {
	err = c.Call(ctx, http.MethodGet, groupPath(handle), nil, &group)
	return group, err
}

// CreateGroup creates a group. The user must be an owner or admin of the community.
func (c *Client) CreateGroup(ctx context.Context, req api.GroupRequest) (group api.GroupDetails, err error) {
	err = c.Call(ctx, http.MethodPost, "/api/groups", req, &group)
	return group, err
}

// UpdateGroup renames a group or changes its members. The user must be an owner or admin of the
// community.
func (c *Client) UpdateGroup(ctx context.Context, handle string, update api.GroupUpdate) error {
	return c.Call(ctx, http.MethodPost, groupPath(handle), update, &struct{}{})
}

// DeleteGroup deletes a group and the channel memberships that it gave. The user must be an owner or
// admin of the community.
func (c *Client) DeleteGroup(ctx context.Context, handle string) error {
	return c.Call(ctx, http.MethodDelete, groupPath(handle), nil, &struct{}{})
}

// LinkGroup adds a group's present and future members to a channel, which the user must own or
// administer.
func (c *Client) LinkGroup(ctx context.Context, handle, channel string) error {
	return c.Call(ctx, http.MethodPut, groupPath(handle)+"/channels/"+url.PathEscape(channel), nil, &struct{}{})
}

// UnlinkGroup undoes LinkGroup, and removes the members who were in the channel only through the
// group.
func (c *Client) UnlinkGroup(ctx context.Context, handle, channel string) error {
	return c.Call(ctx, http.MethodDelete, groupPath(handle)+"/channels/"+url.PathEscape(channel), nil, &struct{}{})
}

// Provisioning returns the state of the community's SCIM service. The user must be an owner.
func (c *Client) Provisioning(ctx context.Context) (status api.Provisioning, err error) {
	err = c.Call(ctx, http.MethodGet, "/api/scim", nil, &status)
	return status, err
}
