// Package listing pages through a community's channels and people (ADR 109).
//
// A cursor encodes only the last entry that the reader was given, so it reveals nothing hidden. Every
// function needs a connection with the planner settings of postgres.IndexPlans, and a reader with one key.
package listing

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// self is the reader's key.
const self = `(@keys::bytea[])[1]`

// membersOf returns the FROM and WHERE clauses that read a channel's members m.
func membersOf(channel string) string {
	return `FROM ingest.channel_members m WHERE m.community_id + 0 = @community AND m.channel_id + 0 = ` + channel
}

// anyActive is true if one of the keys that a query selects is not deactivated.
func anyActive(keys string) string {
	return `EXISTS (SELECT FROM (` + keys + ` OFFSET 0) AS k
        WHERE NOT ` + access.Deactivated("@community", "k.pubkey") + `)`
}

const guestsCTE = `guests AS MATERIALIZED (
    SELECT pubkey FROM ingest.community_members WHERE community_id - 0 = @community AND role = 'guest')`

// SQL fragments about ch, a row of ingest.channels.
var (
	// membership selects the reader's role and the number of members.
	membership = access.StoredChannelRole("@community", "ch.id", self) + ` AS role,
    ` + access.StandsIn("@community", "ch", self) + ` AS stands_in,
    coalesce(ch.member_count, (SELECT count(*) ` + membersOf("ch.id") + `)) - ch.unlisted_count AS member_count`

	// hasGuests needs guestsCTE. It reads the channel's members or the community's guests, whichever are fewer.
	hasGuests = `CASE WHEN EXISTS (SELECT FROM guests OFFSET ch.member_count)
        THEN ` + anyActive(`SELECT m.pubkey `+membersOf("ch.id")+` AND `+access.Guest("@community", "m.pubkey")) + `
        ELSE ` + anyActive(`SELECT g.pubkey FROM guests g WHERE `+
		access.InChannel("@community", "ch.id", "g.pubkey")) + `
    END`
)

// hasNoMessage is about ch. Its conditions and its order are those of the index events_arrival.
const hasNoMessage = `(SELECT e.seq FROM ingest.events e WHERE e.community_id = @community AND e.channel_id = ch.id
        AND e.kind IN (9, 40002, 40008, 45001, 45003, 46010, 48100) AND NOT e.in_thread
    ORDER BY ingest.arrival(e.created_at, e.committed_at, e.imported) DESC, e.seq DESC LIMIT 1) IS NULL`

type channelsArgs struct {
	pageArgs
	IDs    []string
	Joined bool
	Search string
}

type channelRow struct {
	api.Channel
	Position []byte
}

// sqlChannels reads the channels in @ids, or else the reader's own if @joined is true, or else all. Only
// the last case scans the community's channels, which their quota bounds.
var sqlChannels = stmt.Query[channelsArgs, channelRow](access.ReaderCTE+`, `+guestsCTE+`
SELECT ch.position, ch.h AS id, ch.name, ch.type, ch.about, ch.topic, ch.visibility = 'private' AS private,
    ch.archived_at IS NOT NULL AS archived, ch.closed OR ch.visibility = 'private' AS closed, ch.restricted
        OR ch.visibility = 'private' OR ch.announcement AS restricted, coalesce(ch.ttl_seconds, 0) AS ttl,
    CASE WHEN ch.announcement THEN 'guest' ELSE '' END AS join_role,
    `+membership+`, CASE WHEN @ids::text[] IS NULL AND NOT @joined THEN false ELSE `+hasGuests+` END AS has_guests,
    CASE WHEN ch.type = 'dm' AND ch.created_by <> `+self+` THEN `+hasNoMessage+` ELSE false END AS unstarted,
    CASE WHEN ch.type = 'dm' THEN ARRAY(SELECT m.pubkey `+membersOf("ch.id")+`
        ORDER BY m.pubkey) END AS participants
FROM (
    SELECT ch.*, sorted.position FROM (
        SELECT ch.* FROM (SELECT DISTINCT unnest(@ids::text[])) AS q (h)
        CROSS JOIN ingest.channels_by_h(@community, q.h) AS ch
        WHERE NOT @joined OR `+access.InChannel("@community", "ch.id", self)+`
        UNION ALL
        SELECT ch.* FROM ingest.channel_members m
        CROSS JOIN ingest.channels_by_id(@community, m.channel_id) AS ch
        WHERE @ids::text[] IS NULL AND @joined AND m.community_id = @community AND m.pubkey = `+self+`
        UNION ALL
        SELECT * FROM ingest.channels ch
        WHERE @ids::text[] IS NULL AND NOT @joined AND ch.community_id = @community AND ch.participants IS NULL
    ) AS ch
    CROSS JOIN LATERAL (
        SELECT ingest.fold_case(ch.name) AS name, (SELECT ingest.fold_case(@search)) AS search OFFSET 0) AS folded
    CROSS JOIN LATERAL (SELECT convert_to(CASE WHEN starts_with(folded.name, folded.search) THEN '0' ELSE '1' END
        || folded.name || chr(1) || ch.h, 'UTF8') AS position) AS sorted
    WHERE strpos(folded.name, folded.search) > 0 AND sorted.position > @after
        AND `+access.ReachedChannel("ch", "@ids::text[] IS NOT NULL")+`
    ORDER BY sorted.position OFFSET 0
) AS ch
WHERE `+access.ReaderAdmitted+` AND `+access.ReadableChannel+`
ORDER BY ch.position LIMIT @limit`,
	stmt.Uses("channel_members_order", "channel_members_pubkey", "community_members_guests", "channels_named",
		"events_arrival"))

var errCursor = fault.New(fault.Invalid, "cursor must be the value of next in the previous page")

// pageArgs holds the arguments that all pages have.
type pageArgs struct {
	access.Reader
	After []byte
	// Limit is one more than the size of the page.
	Limit int
}

func arguments(r access.Reader, p api.Paging) (pageArgs, error) {
	after, err := base64.RawURLEncoding.DecodeString(p.Cursor)
	if err != nil {
		return pageArgs{}, errCursor
	}
	return pageArgs{Reader: r, After: append([]byte{}, after...), Limit: pageSize(p) + 1}, nil
}

func pageSize(p api.Paging) int { return cmp.Or(p.Limit, api.DefaultDirectoryLimit) }

// cut returns the rows of a page, and the cursor of the next page if there is another row.
func cut[R any](rows []R, p api.Paging, position func(R) []byte) (page []R, next string) {
	size := pageSize(p)
	if len(rows) <= size {
		return rows, ""
	}
	return rows[:size], base64.RawURLEncoding.EncodeToString(position(rows[size-1]))
}

// Channels implements api.ListChannels. An empty q.IDs that is not nil selects nothing.
func Channels(ctx context.Context, conn *pgx.Conn, r access.Reader, q api.ChannelQuery) (api.ChannelPage, error) {
	args, err := arguments(r, q.Paging)
	if err != nil {
		return api.ChannelPage{}, err
	}
	rows, err := sqlChannels(channelsArgs{pageArgs: args, IDs: q.IDs, Joined: q.Joined, Search: q.Search}).All(ctx, conn)
	if err != nil {
		return api.ChannelPage{}, fmt.Errorf("list channels: %w", err)
	}
	rows, next := cut(rows, q.Paging, func(row channelRow) []byte { return row.Position })
	list := make([]api.Channel, len(rows))
	for i := range rows {
		list[i] = rows[i].Channel
	}
	return api.ChannelPage{Channels: list, Next: next}, nil
}
