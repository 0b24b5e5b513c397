package api

import "github.com/apiary-relay/apiary/pkg/nostr"

// Operations on the invite codes of a channel (kind 9009). They are for the channel's owners and admins.
var (
	// ListChannelInvites lists a channel's unexpired invites, latest expiry first. There are at most 100.
	ListChannelInvites = define[ChannelInviteQuery, ChannelInviteList](Route{
		Pattern: "GET /api/channels/{channel}/invites", Service: Ingest, Caller: Member,
	})
	// RevokeChannelInvite makes a channel's invite unusable. People who already used it remain members.
	RevokeChannelInvite = define[ChannelInviteRef, Empty](Route{
		Pattern: "DELETE /api/channels/{channel}/invites/{id}", Service: Ingest, Caller: Member,
	})
)

// ChannelInviteQuery selects a channel's invites.
type ChannelInviteQuery struct {
	Channel string `json:"-" path:"channel"`
}

// ChannelInviteRef selects one invite of a channel.
type ChannelInviteRef struct {
	Channel string `json:"-" path:"channel"`
	ID      string `json:"-" path:"id"`
}

// ChannelInvite describes an invite without its code, which the relay does not store.
type ChannelInvite struct {
	// ID consists of 16 hex digits.
	ID        string       `json:"id"`
	CreatedBy nostr.PubKey `json:"created_by"`
	// ExpiresAt is in Unix seconds.
	ExpiresAt int64 `json:"expires_at"`
}

// ChannelInviteList lists a channel's invites.
type ChannelInviteList struct {
	Invites []ChannelInvite `json:"invites"`
}
