// Package listing pages through a community's channels and people (ADR 110).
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

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// self is the reader's key.
const self = `(@keys::bytea[])[1]`

// membersOf returns the FROM and WHERE clauses that read a channel's members m.
//
// Index: channel_members_order.
func membersOf(channel string) string {
	return `FROM ingest.channel_members m WHERE m.community_id + 0 = @community AND m.channel_id + 0 = ` + channel
}

// sqlChannels reads the channels in @ids, or else the reader's own if @joined is true, or else all. Only
// the last case scans the community's channels, which their quota bounds.
//
// Index: channels_h_key, channel_members_pubkey, channels_pkey, channel_members_order.
var sqlChannels = access.ReaderCTE + `
SELECT ch.position, ch.h, ch.name, ch.type, ch.about, ch.topic, ch.visibility = 'private', ch.archived_at IS NOT NULL,
    ch.closed OR ch.visibility = 'private', ch.restricted OR ch.visibility = 'private', coalesce(ch.ttl_seconds, 0),
    ` + access.ChannelRole("@community", "ch.id", self) + `,
    coalesce(ch.member_count, (SELECT count(*) ` + membersOf("ch.id") + `)),
    CASE WHEN ch.type = 'dm' THEN ARRAY(SELECT m.pubkey ` + membersOf("ch.id") + ` ORDER BY m.pubkey) END
FROM (
    SELECT ch.*, sorted.position FROM (
        SELECT ch.* FROM (SELECT DISTINCT unnest(@ids::text[])) AS q (h) CROSS JOIN LATERAL (
            SELECT * FROM ingest.channels ch WHERE ch.community_id = @community AND ch.h = q.h OFFSET 0) AS ch
        WHERE NOT @joined OR ` + access.InChannel("@community", "ch.id", self) + `
        UNION ALL
        SELECT ch.* FROM ingest.channel_members m CROSS JOIN LATERAL (
            SELECT * FROM ingest.channels ch WHERE ch.community_id = @community AND ch.id = m.channel_id OFFSET 0) AS ch
        WHERE @ids::text[] IS NULL AND @joined AND m.community_id = @community AND m.pubkey = ` + self + `
        UNION ALL
        SELECT * FROM ingest.channels ch
        WHERE @ids::text[] IS NULL AND NOT @joined AND ch.community_id = @community AND ch.type <> 'dm'
    ) AS ch
    CROSS JOIN LATERAL (SELECT convert_to(CASE WHEN starts_with(lower(ch.name), lower(@search)) THEN '0' ELSE '1' END
        || lower(ch.name) || chr(1) || ch.h, 'UTF8') AS position) AS sorted
    WHERE strpos(lower(ch.name), lower(@search)) > 0 AND sorted.position > @after
    ORDER BY sorted.position OFFSET 0
) AS ch
WHERE ` + access.ReaderAdmitted + ` AND ` + access.ReadableChannel + `
ORDER BY ch.position LIMIT @limit`

var errCursor = fault.New(fault.Invalid, "cursor must be the value of next in the previous page")

// arguments returns those that all statements have. The limit is one more than the size of the page.
func arguments(r access.Reader, p api.Paging) (pgx.NamedArgs, error) {
	after, err := base64.RawURLEncoding.DecodeString(p.Cursor)
	if err != nil {
		return nil, errCursor
	}
	return pgx.NamedArgs{
		"community": int64(r.Community), "keys": [][]byte{r.Keys[0][:]}, "now": r.Now,
		"after": append([]byte{}, after...), "limit": pageSize(p) + 1,
	}, nil
}

func pageSize(p api.Paging) int { return cmp.Or(p.Limit, api.DefaultDirectoryLimit) }

// collect reads a page, and returns the cursor of the next one if there is another row. scan reads an entry
// and its position.
func collect[T any](
	rows pgx.Rows, p api.Paging, scan func(row pgx.Row, position *[]byte) (T, error),
) (list []T, next string, err error) {
	defer rows.Close()
	list = []T{}
	var position []byte
	for rows.Next() {
		if len(list) == pageSize(p) {
			next = base64.RawURLEncoding.EncodeToString(position)
			break
		}
		entry, err := scan(rows, &position)
		if err != nil {
			return nil, "", err
		}
		list = append(list, entry)
	}
	rows.Close()
	return list, next, rows.Err()
}

// Channels implements api.ListChannels. An empty q.IDs that is not nil selects nothing.
func Channels(ctx context.Context, conn *pgx.Conn, r access.Reader, q api.ChannelQuery) (api.ChannelPage, error) {
	args, err := arguments(r, q.Paging)
	if err != nil {
		return api.ChannelPage{}, err
	}
	args["ids"] = q.IDs
	args["joined"] = q.Joined
	args["search"] = q.Search
	rows, _ := conn.Query(ctx, sqlChannels, args) // collect returns the error
	list, next, err := collect(rows, q.Paging, func(row pgx.Row, position *[]byte) (c api.Channel, err error) {
		var participants [][]byte
		err = row.Scan(position, &c.ID, &c.Name, &c.Type, &c.About, &c.Topic, &c.Private, &c.Archived,
			&c.Closed, &c.Restricted, &c.TTL, &c.Role, &c.MemberCount, &participants)
		for _, key := range participants {
			c.Participants = append(c.Participants, nostr.PubKey(key))
		}
		return c, err
	})
	if err != nil {
		return api.ChannelPage{}, fmt.Errorf("list channels: %w", err)
	}
	return api.ChannelPage{Channels: list, Next: next}, nil
}
