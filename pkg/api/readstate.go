package api

import (
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Operations on timelines. A timeline is a channel's top level or one of its threads, and a user has one
// read position in each. Clients name positions by event ID, because the log's numbers also count hidden
// events. See read-state.md.
var (
	// GetHistory returns a page of a timeline in arrival order.
	GetHistory = define[HistoryRequest, HistoryPage](Route{
		Pattern: "POST /api/history", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesRead},
		MaxBody: 4 << 10, ReadOnly: true, Compress: true,
	})
	// GetUnread summarizes what the caller has not read. For an agent's turn in a conversation of two, it
	// summarizes what the other person has not read in the turn's channels.
	GetUnread = define[UnreadQuery, UnreadSummary](Route{
		Pattern: "GET /api/unread", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesRead},
		Compress: true,
	})
	// MarkRead moves read positions, and skips marks that refer to anything missing or hidden. An API token
	// also needs the scope messages:read.
	MarkRead = define[ReadUpdate, ReadResult](Route{
		Pattern: "POST /api/read", Service: Gateway, Caller: Member, Scopes: []string{ScopeMessagesWrite},
		MaxBody: 64 << 10,
	})
)

// Limits of requests and responses.
const (
	// MaxMarks is the maximum number of marks in a request. It also limits the channels that a request
	// for a summary can name.
	MaxMarks = 100
	// MaxClientBytes is the maximum length of Update.Client.
	MaxClientBytes = 64
	// MaxUnreadCount is the number at which counting stops.
	MaxUnreadCount = 100
	// MaxMentionIDs is the maximum length of Unread.MentionIDs.
	MaxMentionIDs = 20
	// DefaultHistoryLimit is the default of HistoryRequest.Limit.
	DefaultHistoryLimit = 50
	// MaxHistoryLimit is the maximum of HistoryRequest.Limit.
	MaxHistoryLimit = 200
	// MaxHistoryKinds is the maximum length of HistoryRequest.Kinds.
	MaxHistoryKinds = 32
)

// ArrivalWindow is the greatest difference between an event's arrival and its created_at, in seconds. It
// exceeds the default clock skew, and must match the SQL function ingest.arrival.
const ArrivalWindow = 960

// MessageKinds returns the kinds that count as unread messages. The index events_arrival and the view
// workflow.recent_messages repeat them.
func MessageKinds() []nostr.Kind {
	return append(kind.Messages(), nostr.KindApprovalRequested, nostr.KindHuddleStarted)
}

// Timeline identifies a channel's top level or a thread.
type Timeline struct {
	Channel string `json:"channel"`
	// Thread is the ID of the thread's root, or zero for the top level.
	Thread nostr.ID `json:"thread,omitzero"`
}

// Mark moves a read position.
type Mark struct {
	Timeline
	// Message is the last message that was read, or zero for everything so far.
	Message nostr.ID `json:"message,omitzero"`
	// Unread puts the position just before Message. Without it, the position never moves back.
	Unread bool `json:"unread,omitempty"`
	// Follow starts or stops counting the replies of Thread, and marks the existing replies as read. It cannot be
	// combined with Message.
	Follow *bool `json:"follow,omitempty"`
	// Position returns the timeline to an earlier state. It is an opaque value from [ReadResult], and cannot be
	// combined with Message or Follow.
	Position string `json:"position,omitempty"`
}

// ReadResult is the outcome of a ReadUpdate.
type ReadResult struct {
	// Previous has one element for each mark that moved a position. Sending that element undoes the mark,
	// whichever messages have been deleted since. It is empty on a relay without a key.
	Previous []Mark `json:"previous"`
}

// ReadUpdate moves read positions. It is also the content of a kind 20078 event.
type ReadUpdate struct {
	Marks []Mark `json:"marks"`
	// Client lets a device recognize its own updates.
	Client string `json:"client,omitempty"`
}

// Validate checks the limits, and that each timeline has at most one mark.
func (u *ReadUpdate) Validate() error {
	switch {
	case len(u.Marks) == 0 || len(u.Marks) > MaxMarks:
		return fmt.Errorf("marks must have 1 to %d elements", MaxMarks)
	case len(u.Client) > MaxClientBytes:
		return fmt.Errorf("client must have at most %d bytes", MaxClientBytes)
	}
	seen := map[Timeline]bool{}
	for _, m := range u.Marks {
		switch {
		case !nostr.ValidChannelID(m.Channel):
			return errChannel
		case m.Unread && m.Message.IsZero():
			return errors.New("unread requires message")
		case m.Follow != nil && (m.Thread.IsZero() || !m.Message.IsZero()):
			return errors.New("follow requires thread, and cannot be combined with message")
		case m.Position != "" && (m.Follow != nil || !m.Message.IsZero()):
			return errors.New("position cannot be combined with message or follow")
		case seen[m.Timeline]:
			return errors.New("a channel or thread can have only one mark")
		}
		seen[m.Timeline] = true
	}
	return nil
}

var errChannel = errors.New("channel must be a channel ID")

// UnreadQuery limits a summary.
type UnreadQuery struct {
	// Channels holds up to 100 channel IDs. The default is all channels.
	Channels []string `json:"-" query:"channel"`
}

// Validate checks the channel IDs.
func (q *UnreadQuery) Validate() error {
	for _, id := range q.Channels {
		if !nostr.ValidChannelID(id) {
			return errChannel
		}
	}
	return nil
}

// Unread describes the unread messages of a timeline.
type Unread struct {
	Timeline
	// Count includes Mentions. Both stop at MaxUnreadCount.
	Count    int      `json:"unread"`
	Mentions int      `json:"mentions"`
	First    nostr.ID `json:"first_unread"`
	Last     nostr.ID `json:"last_unread"`
	// MentionIDs lists the newest unread mentions, oldest first. An edit that adds a mention is listed too.
	MentionIDs []nostr.ID `json:"mention_ids"`
}

// UnreadSummary lists the timelines that have unread messages, most recent first.
type UnreadSummary struct {
	Channels []Unread `json:"channels"`
	Threads  []Unread `json:"threads"`
	// Following lists the roots of the threads whose replies count, whether or not any are unread, most
	// recently active first.
	Following []nostr.ID `json:"following"`
	// Unanswered lists the user's newest 100 messages and mentions that have no replies. Their first replies
	// will count.
	Unanswered []nostr.ID `json:"unanswered"`
	// LimitedTo lists the IDs of the only channels that the caller's credential can read, if it has such a limit.
	LimitedTo []string `json:"limited_to,omitempty"`
}

// HistoryRequest selects a page. Without an anchor, it selects the newest messages.
type HistoryRequest struct {
	Timeline
	// Before, After and Around are anchors: the ID of an event or a placeholder. At most one may be set. Only
	// Around includes the anchor.
	Before nostr.ID `json:"before,omitzero"`
	After  nostr.ID `json:"after,omitzero"`
	Around nostr.ID `json:"around,omitzero"`
	Limit  int      `json:"limit,omitempty"`
	// Kinds defaults to [MessageKinds]. A channel's top level also has edits (40003) and system messages
	// (40099). No other kind is part of a timeline.
	Kinds []nostr.Kind `json:"kinds,omitempty"`
}

// Validate checks the limits.
func (r *HistoryRequest) Validate() error {
	anchors := 0
	for _, id := range []nostr.ID{r.Before, r.After, r.Around} {
		if !id.IsZero() {
			anchors++
		}
	}
	switch {
	case !nostr.ValidChannelID(r.Channel):
		return errChannel
	case anchors > 1:
		return errors.New("before, after and around cannot be combined")
	case r.Limit < 0 || r.Limit > MaxHistoryLimit:
		return fmt.Errorf("limit must be 1 to %d", MaxHistoryLimit)
	case len(r.Kinds) > MaxHistoryKinds:
		return fmt.Errorf("kinds must have at most %d elements", MaxHistoryKinds)
	}
	return nil
}

// HistoryPage is a part of a timeline.
type HistoryPage struct {
	// Messages is in arrival order.
	Messages []RawEvent `json:"messages"`
	// Placeholders is in arrival order too. They count toward the limit, so a page can consist of them alone.
	Placeholders []Placeholder `json:"placeholders"`
	// Threads summarizes the replies to the messages and placeholders of a channel's top level.
	Threads []ThreadSummary `json:"threads"`
	// Related holds a thread's root, and then the reactions and edits, newest first.
	Related  []RawEvent `json:"related"`
	HasOlder bool       `json:"has_older"`
	HasNewer bool       `json:"has_newer"`
	// Channel is from the same moment as the messages. It is absent if the anchor is before or after.
	Channel *ChannelStatus `json:"channel,omitempty"`
}

// ChannelStatus is what a client shows around a channel's messages.
type ChannelStatus struct {
	// Version changes when the channel's history does so without an event, as by an erasure, an expiry, a restore
	// or a failover. Rows that were loaded under another version must be fetched again. Only compare it for equality.
	Version string `json:"version,omitempty"`
	// Role is the caller's role in the channel. It is absent for a non-member.
	Role string `json:"role,omitempty"`
	// StandsIn is true if the caller has an owner's powers, because the channel has no owner.
	StandsIn bool `json:"stands_in,omitempty"`
	// MemberCount is the same number as in the list of channels.
	MemberCount int `json:"member_count"`
	// HasGuests is true if a guest of the community can read the channel.
	HasGuests bool `json:"has_guests,omitempty"`
	// Guests lists the participants of a conversation who are guests of the community.
	Guests []nostr.PubKey `json:"guests,omitempty"`
	// Deactivated lists the participants of a conversation who have lost access to the community.
	Deactivated []nostr.PubKey `json:"deactivated,omitempty"`
	// HasTurns is true if an agent's turn is unfinished. It is absent for an API token, which cannot list turns.
	HasTurns bool `json:"has_turns,omitempty"`
	// Huddles lists the running huddles. It is absent for an API token, which cannot read who joins one.
	Huddles []Huddle `json:"huddles,omitempty"`
}

// Huddle is a running huddle.
type Huddle struct {
	// ID is the ID of the backing channel.
	ID string `json:"id"`
	// Peers maps the admission_id of each audio socket, as in kinds 48101 and 48102, to its participant.
	Peers map[string]nostr.PubKey `json:"peers"`
}

// Placeholder stands for the missing root of a thread that still has replies.
type Placeholder struct {
	// ID is the root's ID.
	ID nostr.ID `json:"id"`
	// Index is the placeholder's position among the page's messages and placeholders together, starting at 0.
	Index int `json:"index"`
	// ArrivedAt is when the thread began, in Unix seconds.
	ArrivedAt int64 `json:"arrived_at"`
}

// ThreadSummary describes the replies of a thread.
type ThreadSummary struct {
	Root nostr.ID `json:"root"`
	// Replies counts the replies at any depth.
	Replies int `json:"replies"`
	// LastReplyAt is the created_at of the newest reply.
	LastReplyAt int64 `json:"last_reply_at"`
	// Participants lists up to 10 authors of the newest 32 replies, most recent first.
	Participants []nostr.PubKey `json:"participants"`
	// Version rises with each change. A live summary (kind 39005) is newer if its created_at is higher.
	Version int64 `json:"version"`
}

// IDBytes returns id as it appears in RPCs and in the database, where the zero ID is empty.
func IDBytes(id nostr.ID) []byte {
	if id.IsZero() {
		return []byte{}
	}
	return id[:]
}

// IDOf is the inverse of IDBytes. It returns the zero ID unless b has 32 bytes.
func IDOf(b []byte) nostr.ID {
	if len(b) != len(nostr.ID{}) {
		return nostr.ID{}
	}
	return nostr.ID(b)
}
