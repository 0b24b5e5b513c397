package listing

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

type statusArgs struct {
	Community tenant.ID
	Keys      []nostr.PubKey
	ChannelID int64
}

type statusRow struct {
	Role, Version                 string
	StandsIn, HasGuests, HasTurns bool
	MemberCount                   uint32
	Guests, Deactivated           [][]byte
	// The other fields are parallel. They have an element for each peer, or else for the huddle itself.
	Huddles, Admissions []string
	Peers               [][]byte
}

// statusColumns describe channel ch to one of its readers. They need guestsCTE and statusJoins.
//
// The version has the log's history, and not the server's own, which differs between a primary and its replica.
var statusColumns = membership + `, ` + hasGuests + ` AS has_guests, marked.*, running.*,
    to_hex(hashtextextended(ch.id || ' ' || ch.history_version, head.history)) AS version,
    EXISTS (SELECT FROM ingest.turns t
        WHERE t.channel_id = ch.id AND t.community_id = @community AND t.state = 'open' OFFSET 0) AS has_turns`

// statusJoins follow ch in a FROM clause. A community has at most 64 huddles.
var statusJoins = `
CROSS JOIN LATERAL (SELECT history, seq FROM commitlog.heads WHERE community_id = @community OFFSET 0) AS head
CROSS JOIN LATERAL (
    SELECT array_agg(pubkey) FILTER (WHERE standing = 'guest') AS guests,
        array_agg(pubkey) FILTER (WHERE standing = 'deactivated') AS deactivated
    FROM (SELECT m.pubkey, ` + access.Standing("@community", "m.pubkey") + ` AS standing
        ` + membersOf("ch.id") + ` AND ch.type = 'dm' OFFSET 0) AS participant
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
) AS running`

var statusIndexes = []string{"channel_members_order", "community_members_guests", "turns_channel", "huddle_peers_pkey"}

// sqlStatus checks no access.
var sqlStatus = stmt.Query[statusArgs, statusRow](`WITH `+guestsCTE+`
SELECT `+statusColumns+`
FROM ingest.channels_by_id(@community, @channel_id) AS ch`+statusJoins,
	stmt.Uses(statusIndexes...), stmt.ScansCommunity("huddles"))

type startArgs struct {
	access.Reader
	Channel string
}

type startRow struct {
	statusRow
	Epoch, Seq int64
}

// sqlStart returns no row if the channel is missing or hidden.
var sqlStart = stmt.Query[startArgs, startRow](access.ReaderCTE+`, `+guestsCTE+`
SELECT head.history AS epoch, head.seq, `+statusColumns+`
FROM (
    SELECT ch.* FROM ingest.channels_by_h(@community, @channel) AS ch
    WHERE `+access.ReaderAdmitted+` AND `+access.ReadableChannel+` OFFSET 0
) AS ch`+statusJoins, stmt.Uses(statusIndexes...), stmt.ScansCommunity("huddles"))

// Start returns the response to a subscription to one channel's live events, with the channel's status. It returns
// nil if the channel is missing or hidden.
func Start(ctx context.Context, conn *pgx.Conn, r access.Reader, h string) (resp *searchv1.QueryResponse, err error) {
	err = sqlStart(startArgs{Reader: r, Channel: h}).Each(ctx, conn, func(row startRow) error {
		resp = &searchv1.QueryResponse{
			Position: &commonv1.Position{Epoch: row.Epoch, Seq: row.Seq}, ReadableChannels: []string{h}, Admitted: true,
			Status: row.status(),
		}
		return nil
	})
	return resp, err
}

// QueueStatus adds the statement that passes a channel's status to receive. channel is a surrogate key. The batch's
// transaction must have found that r can read the channel.
func QueueStatus(batch *pgx.Batch, r access.Reader, channel int64, receive func(*searchv1.ChannelStatus)) {
	sqlStatus(statusArgs{Community: r.Community, Keys: r.Keys, ChannelID: channel}).QueueEach(batch,
		func(row statusRow) error {
			receive(row.status())
			return nil
		})
}

func (row statusRow) status() *searchv1.ChannelStatus {
	return &searchv1.ChannelStatus{
		Role: row.Role, StandsIn: row.StandsIn, MemberCount: row.MemberCount, HasGuests: row.HasGuests,
		Guests: row.Guests, Deactivated: row.Deactivated, HasTurns: row.HasTurns, Huddles: row.huddles(),
		Version: row.Version,
	}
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
