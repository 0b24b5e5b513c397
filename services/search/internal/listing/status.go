package listing

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

type statusArgs struct {
	Community tenant.ID
	Keys      []nostr.PubKey
	ChannelID int64
}

type statusRow struct {
	Role                          string
	StandsIn, HasGuests, HasTurns bool
	MemberCount                   uint32
	Guests, Deactivated           [][]byte
	// The other fields are parallel. They have an element for each peer, or else for the huddle itself.
	Huddles, Admissions []string
	Peers               [][]byte
}

// sqlStatus describes a channel to one of its readers. It checks no access. A community has at most 64 huddles.
var sqlStatus = stmt.Query[statusArgs, statusRow](`WITH `+guestsCTE+`
SELECT `+membership+`, `+hasGuests+` AS has_guests, marked.*, running.*,
    EXISTS (SELECT FROM ingest.turns t
        WHERE t.channel_id = ch.id AND t.community_id = @community AND t.state = 'open' OFFSET 0) AS has_turns
FROM ingest.channels_by_id(@community, @channel_id) AS ch
CROSS JOIN LATERAL (
    SELECT array_agg(pubkey) FILTER (WHERE standing = 'guest') AS guests,
        array_agg(pubkey) FILTER (WHERE standing = 'deactivated') AS deactivated
    FROM (SELECT m.pubkey, `+access.Standing("@community", "m.pubkey")+` AS standing
        `+membersOf("ch.id")+` AND ch.type = 'dm' OFFSET 0) AS participant
) AS marked
CROSS JOIN LATERAL (
    SELECT array_agg(r.h) AS huddles, array_agg(coalesce(p.admission::text, '')) AS admissions,
        array_agg(p.pubkey) AS peers
    FROM ingest.huddles r
    LEFT JOIN LATERAL (
        SELECT p.admission, p.pubkey FROM ingest.huddle_peers p
        WHERE p.community_id = @community AND p.huddle_id = r.id AND p.left_revision IS NULL OFFSET 0
    ) AS p ON true
    WHERE r.community_id = @community AND public.whole_community(r.community_id) AND r.parent_id = ch.id AND NOT r.ended
) AS running`,
	stmt.Uses("channel_members_order", "community_members_guests", "turns_channel", "huddle_peers_pkey"),
	stmt.ScansCommunity("huddles"))

// QueueStatus adds the statement that passes a channel's status to receive. channel is a surrogate key. The batch's
// transaction must have found that r can read the channel.
func QueueStatus(batch *pgx.Batch, r access.Reader, channel int64, receive func(*searchv1.ChannelStatus)) {
	sqlStatus(statusArgs{Community: r.Community, Keys: r.Keys, ChannelID: channel}).QueueEach(batch,
		func(row statusRow) error {
			receive(&searchv1.ChannelStatus{
				Role: row.Role, StandsIn: row.StandsIn, MemberCount: row.MemberCount, HasGuests: row.HasGuests,
				Guests: row.Guests, Deactivated: row.Deactivated, HasTurns: row.HasTurns, Huddles: row.huddles(),
			})
			return nil
		})
}

func (row statusRow) huddles() (list []*searchv1.Huddle) {
	byID := map[string]*searchv1.Huddle{}
	for i, id := range row.Huddles {
		if byID[id] == nil {
			byID[id] = &searchv1.Huddle{Id: id, Peers: map[string][]byte{}}
			list = append(list, byID[id])
		}
		if row.Peers[i] != nil {
			byID[id].Peers[row.Admissions[i]] = row.Peers[i]
		}
	}
	return list
}
