package api

import (
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on the directory of channels and people. Unlike the signed lists of kinds 13534 and 39002,
// these are complete at any size. A name can be found as soon as its profile is acknowledged.
var (
	// ListChannels lists the channels and conversations that the caller can see, by name. Names that start
	// with q come first.
	ListChannels = define[ChannelQuery, ChannelPage](directoryRoute("GET /api/channels"))
	// ListChannelMembers lists a channel's owners, admins and other members, each in order of joining.
	// With q, it lists them by name. A hidden channel gets 404, as a missing channel does.
	// Only the channel's managers get its deactivated members.
	ListChannelMembers = define[ChannelMemberQuery, UserPage](directoryRoute("GET /api/channels/{channel}/members"))
	// ListMembers is like ListChannelMembers for the community. A guest finds only themselves.
	ListMembers = define[UserQuery, UserPage](directoryRoute("GET /api/members"))
	// FindUsers lists all users who have access and a name, including agents, by name. A guest finds
	// only the users who share a channel with them.
	FindUsers = define[Paging, UserPage](directoryRoute("GET /api/users"))
)

func directoryRoute(pattern string) Route {
	return Route{Pattern: pattern, Service: Search, Caller: Member, Scopes: []string{ScopeMessagesRead}, Compress: true}
}

// Limits of the directory.
const (
	// DefaultDirectoryLimit is the default of Paging.Limit.
	DefaultDirectoryLimit = 100
	// MaxDirectoryLimit is the maximum of Paging.Limit.
	MaxDirectoryLimit = 500
	// MaxDirectoryKeys is the maximum number of channel IDs or public keys in a request.
	MaxDirectoryKeys = 100
)

// Paging selects a page of a directory.
type Paging struct {
	// Search is any part of a channel's name, or the start of any word of a person's name. It ignores case.
	// For people, it also ignores accents, spaces and punctuation.
	Search string `json:"-" query:"q"`
	// Cursor is the value of next in the previous page of the same query.
	Cursor string `json:"-" query:"cursor"`
	// Limit is 1 to 500. The default is 100.
	Limit int `json:"-" query:"limit"`
}

// Validate checks the limits.
func (p *Paging) Validate() error {
	if p.Limit < 0 || p.Limit > MaxDirectoryLimit {
		return fmt.Errorf("limit must be 1 to %d", MaxDirectoryLimit)
	}
	return checkText("search text", p.Search)
}

// ChannelQuery selects channels.
type ChannelQuery struct {
	Paging
	// Joined selects the caller's own channels and conversations. Conversations are listed only if
	// joined or id is set.
	Joined bool `json:"-" query:"joined"`
	// IDs selects up to 100 channels.
	IDs []string `json:"-" query:"id"`
}

// Validate checks the limits and the channel IDs.
func (q *ChannelQuery) Validate() error {
	invalid := func(id string) bool { return !nostr.ValidChannelID(id) }
	if len(q.IDs) > MaxDirectoryKeys || slices.ContainsFunc(q.IDs, invalid) {
		return fmt.Errorf("id must be a channel ID, and appear at most %d times", MaxDirectoryKeys)
	}
	return q.Paging.Validate()
}

// UserQuery selects members.
type UserQuery struct {
	Paging
	// PubKeys selects up to 100 users by their hex keys.
	PubKeys []string `json:"-" query:"pubkey"`
}

// Validate checks the limits and the keys.
func (q *UserQuery) Validate() error {
	for i, key := range q.PubKeys {
		if _, err := nostr.ParsePubKey(key); err != nil || i == MaxDirectoryKeys {
			return fmt.Errorf("pubkey must be a hex public key, and appear at most %d times", MaxDirectoryKeys)
		}
	}
	return q.Paging.Validate()
}

// ChannelMemberQuery selects members of a channel.
type ChannelMemberQuery struct {
	Channel string `json:"-" path:"channel"`
	UserQuery
}

// Validate checks the limits, the keys and the channel ID.
func (q *ChannelMemberQuery) Validate() error {
	if !nostr.ValidChannelID(q.Channel) {
		return errChannel
	}
	return q.UserQuery.Validate()
}

// Channel describes a channel or a conversation to the caller.
type Channel struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// Type is stream, forum, workflow, dm or system. A system channel is listed only if the query has its ID.
	Type     string `json:"type"`
	About    string `json:"about,omitempty"`
	Topic    string `json:"topic,omitempty"`
	Private  bool   `json:"private,omitempty"`
	Archived bool   `json:"archived,omitempty"`
	// Closed means that joining needs an invite, and Restricted that only members can post.
	Closed     bool `json:"closed,omitempty"`
	Restricted bool `json:"restricted,omitempty"`
	// JoinRole is guest for an announcement channel, in which those who join only read and react. It is absent if they
	// become members.
	JoinRole string `json:"join_role,omitempty"`
	// TTL is the idle time in seconds after which the channel is archived.
	TTL int `json:"ttl,omitempty"`
	// Role is the caller's role in the channel. It is absent for a non-member. A guest only reads.
	Role string `json:"role,omitempty"`
	// StandsIn is true if the caller has an owner's powers, because the channel has no owner.
	StandsIn bool `json:"stands_in,omitempty"`
	// MemberCount omits banned members and unclaimed imported authors, unless kind 39002 is truncated.
	MemberCount int `json:"member_count"`
	// HasGuests is true if a guest of the community can read the channel. It needs joined or id in the query.
	HasGuests bool `json:"has_guests,omitempty"`
	// Unstarted is true for a conversation that another user opened, and that has no messages.
	Unstarted bool `json:"unstarted,omitempty"`
	// Participants is set only for conversations.
	Participants []nostr.PubKey `json:"participants,omitempty"`
}

// ChannelPage is a page of channels.
type ChannelPage struct {
	Channels []Channel `json:"channels"`
	// Next is the cursor of the next page. It is absent on the last page.
	Next string `json:"next,omitempty"`
}

// User is an entry of a list of people.
type User struct {
	PubKey nostr.PubKey `json:"pubkey"`
	// Name is the profile's display name, cut at 256 bytes. Names are not unique.
	Name string `json:"name,omitempty"`
	// Role is the channel role in a list of a channel's members, and the community role in other lists. Guests
	// see only their own role in the community.
	Role string `json:"role,omitempty"`
	// Deactivated marks a channel's member who is banned, or is the agent of a banned owner.
	Deactivated bool `json:"deactivated,omitempty"`
}

// UserPage is a page of people.
type UserPage struct {
	Users []User `json:"users"`
	// Total is the community's number of members. Only the first page of an unfiltered ListMembers has it.
	Total int `json:"total,omitempty"`
	// Next is the cursor of the next page. It is absent on the last page.
	Next string `json:"next,omitempty"`
}
