package timeline

import (
	"context"
	_ "embed"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// unreadLimits bounds the work of one summary.
var unreadLimits = map[string]any{
	// The joined channels and the followed threads that are counted.
	"max_channels": 1000,
	"max_threads":  200,
	// The messages that one scan of a timeline examines.
	"max_scan": 10000,
	// The period in which a user's messages and mentions are recent. Older ones would make a summary's cost follow
	// the community's age (P18), so only a few of those are considered.
	"recent_seconds": 30 * 24 * 60 * 60,
	// The newest events of the user that are examined, among the recent ones and among the older ones. The
	// messages among them are considered, up to a quarter of the limit. The same holds for the events that
	// name the user. A group's tag has only the lower limit.
	"max_recent_scan": 2000,
	"max_old_scan":    200,
	// The threads that the user has chosen to follow.
	"max_chosen": 500,
	// The user's groups whose mentions are considered, most recently joined first.
	"max_groups": 100,
	// Anyone can fill the scan of a tag's own key with other events, even hidden ones. The keys of single
	// channels find the recent mentions, whatever happens elsewhere. These limits apply to the user, and to each
	// of their groups.
	"max_mention_channels": 10000,
	"max_channel_mentions": 100,
	// The mentions in total.
	"max_mentions": 5000,
	// The size of the result.
	"max_count":       api.MaxUnreadCount,
	"max_mention_ids": api.MaxMentionIDs,
	"max_unanswered":  100,
}

var (
	isMessage = `e.kind = ANY (` + messageKinds + `)`

	// notAttribution is false if e names the user only as the owner of its workflow.
	notAttribution = userTag(commitlog.AttributionTag) + ` <> ALL (e.tag_keys)`

	// notOthersCard is false if e is an approval request that does not name the user, who therefore cannot decide it.
	notOthersCard = `(e.kind <> 46010 OR ` + userTag('p') + ` = ANY (e.tag_keys))`

	// afterPosition is true if e is another user's message that follows the position of t. The relay's notice of a
	// push counts as the pusher's message.
	afterPosition = isMessage + ` AND e.pubkey <> @user AND (` + arrival + `, e.seq) > (t.arrived_at, t.seq)
    AND coalesce(` + userTag(commitlog.PusherTag) + ` <> ALL (e.tag_keys), true) AND ` + access.VisibleInChannel
)

// userTag returns the index key of a tag that names the user.
func userTag(name rune) string {
	return `(SELECT ingest.index_key(@community, '` + string(name) + `', ingest.tag_key(@user)))`
}

// readPosition selects the user's position in timeline t. Without a row, it precedes every event.
const readPosition = `
SELECT coalesce(p.arrived_at, 0) AS arrived_at, coalesce(p.seq, 0) AS seq, p.rewound_at,
    coalesce(p.unfollowed_seq, 0) AS unfollowed_seq
FROM (SELECT) AS always
LEFT JOIN ingest.read_positions_by_key(@community, @user, t.channel_id, t.root_id) AS p ON true`

var unreadFragments = map[string]any{
	"with_reader": access.ReaderCTE,
	"admitted":    access.ReaderAdmitted,
	"readable":    access.ReadableEvent,
	"visible":     access.VisibleInChannel,

	// The audience of a message always includes its author.
	"visible_to_author": access.VisibleGiven(access.ReaderAdmitted, access.ReadableEvent, access.InGuestScope,
		access.InAudience),

	"in_scope": `CASE WHEN @channels::text[] IS NOT NULL THEN e.channel_id = ANY ((SELECT ids FROM scope)::bigint[])
    ELSE NOT EXISTS (SELECT FROM ingest.channels_by_id(@community, e.channel_id) AS ch
        WHERE NOT ` + access.ReachedChannel("ch", "false") + `) END`,

	"is_message":        isMessage,
	"not_attribution":   notAttribution,
	"mentions_user":     `coalesce(` + userTag('p') + ` = ANY (e.tag_keys) AND ` + notAttribution + `, false)`,
	"unread_in_channel": afterPosition + ` AND (t.rewound OR NOT e.imported AND e.committed_at >= t.added_at)`,
	"unread_in_thread": afterPosition + ` AND e.in_thread AND (t.rewound OR NOT e.imported AND e.seq >= t.first_seq)
    AND ` + notOthersCard,

	"arrival":  arrival,
	"position": readPosition,

	"user_tag":     userTag('p'),
	"group_tag":    api.GroupTag,
	"everyone_tag": string(commitlog.EveryoneTag),
	"channel_mask": commitlog.ChannelMask,
	"edit_kind":    int(nostr.KindMessageEdit),
	"end_of_time":  commitlog.MaxCreatedAt,
	"window":       api.ArrivalWindow,
}

type unreadArgs struct {
	access.Reader
	User     nostr.PubKey
	Channels []string
}

// unreadRow is a searchv1.UnreadTimeline whose MentionIDs are newest first.
type unreadRow struct {
	Channel              string
	Thread, First, Last  []byte
	Count, Mentions      uint32
	MentionIDs           [][]byte
	Followed, Unanswered bool
}

//go:embed unread.sql
var unreadText string

var sqlUnread = stmt.Query[unreadArgs, unreadRow](unreadText,
	stmt.Fragments(unreadLimits), stmt.Fragments(unreadFragments),
	stmt.Uses("channel_members_pubkey", "group_members_pubkey", "read_positions_rewound", "event_tags_key",
		"events_author", "events_arrival", "replies_arrival"), stmt.CrossesCommunities("event_tags"))

// Unread summarizes what r, which has one key, has not read. channels, unless nil, limits the result
// to those h values.
func Unread(
	ctx context.Context, conn *pgx.Conn, r access.Reader, channels []string,
) (*searchv1.CountUnreadResponse, error) {
	rows, err := sqlUnread(unreadArgs{Reader: r, User: r.Keys[0], Channels: channels}).All(ctx, conn)
	if err != nil {
		return nil, fmt.Errorf("count unread messages: %w", err)
	}
	summary := &searchv1.CountUnreadResponse{}
	for _, row := range rows {
		if row.Count > 0 {
			slices.Reverse(row.MentionIDs)
			summary.Timelines = append(summary.Timelines, &searchv1.UnreadTimeline{
				Channel: row.Channel, Thread: row.Thread, Count: row.Count, Mentions: row.Mentions,
				First: row.First, Last: row.Last, MentionIds: row.MentionIDs,
			})
		}
		if row.Followed {
			summary.Following = append(summary.Following, row.Thread)
		}
		if row.Unanswered {
			summary.Unanswered = append(summary.Unanswered, row.Thread)
		}
	}
	return summary, nil
}
