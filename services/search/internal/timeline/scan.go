// Package timeline reads a channel's top level or a thread in arrival order, and counts what a user
// has not read (ADR 84).
//
// Arrival order is (ingest.arrival, seq). Each part of a timeline has an index in that order (ADR 84).
package timeline

import (
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// In the SQL fragments, e is an event.
const arrival = `ingest.arrival(e.created_at, e.committed_at, e.imported)`

var (
	// The kinds of the indexes events_arrival and events_notice_arrival.
	messageKinds = kindArray(api.MessageKinds()...)
	noticeKinds  = kindArray(nostr.KindMessageEdit, nostr.KindSystemMessage)

	// isPlaceholder is true if the thread with the root place.id has a visible reply, but no visible root in
	// place.channel_id. So no way to remove a message needs to know about placeholders. If an erasure in progress hides
	// all of the replies that this examines, the thread stays, because it can have others.
	isPlaceholder = `CASE WHEN NOT EXISTS (
        SELECT FROM ingest.events_by_id(@community, place.id) AS e WHERE e.channel_id = place.channel_id AND ` +
		access.VisibleInChannel + `)
    THEN (
        SELECT bool_or(` + access.NotVanished + `) OR count(*) = 32 FROM (
            SELECT * FROM ingest.replies e
            WHERE e.community_id = @community AND e.root_id = place.id AND ` + access.Unexpired("e", "@now") + `
            ORDER BY e.created_at, e.id LIMIT 32
        ) AS e
    ) END`
)

// direction is the order of a scan, with the comparison that selects what follows a position.
type direction struct{ order, beyond string }

var (
	ascending  = direction{"ASC", ">"}
	descending = direction{"DESC", "<"}
)

func (d direction) orderBy() string { return ` ORDER BY arrived_at ` + d.order + `, seq ` + d.order }

// from returns those rows of a query that follow the position (@arrived_at, @seq), nearest first.
func (d direction) from(query string) string {
	return `(SELECT * FROM (` + query + `) AS part
        WHERE (arrived_at, seq) ` + d.beyond + ` (@arrived_at::bigint, @seq::bigint)` + d.orderBy() + `)`
}

// A scan returns arrived_at, seq and these columns. For the place of a thread, all but the first two are NULL.
const (
	eventColumns = `e.id, e.channel_id, e.kind, e.pubkey, e.created_at, e.expires_at, e.audience, e.imported, e.size,
        e.body`
	placeColumns = `id, channel_id, NULL::integer AS kind, NULL::bytea AS pubkey, NULL::bigint AS created_at,
        NULL::bigint AS expires_at, NULL::bytea[] AS audience, NULL::boolean AS imported, NULL::integer AS size,
        NULL::bytea AS body`
)

// scanChannel merges a channel's messages, its notices and the places of its threads. It skips an index that has
// none of @kinds.
func scanChannel(d direction) string {
	inChannel := func(kinds string) string {
		return ` WHERE community_id = @community AND channel_id = @channel_id
            AND (SELECT @thread::bytea = '' AND @kinds::integer[] && ` + kinds + `)`
	}
	events := func(kinds string) string {
		return d.from(`SELECT ` + arrival + ` AS arrived_at, e.seq, ` + eventColumns + ` FROM ingest.events e` +
			inChannel(kinds) + ` AND e.kind = ANY (` + kinds + `) AND NOT e.in_thread`)
	}
	places := d.from(`SELECT arrived_at, seq, ` + placeColumns + ` FROM ingest.reply_counts` + inChannel(messageKinds))
	return events(messageKinds) + ` UNION ALL ` + events(noticeKinds) + ` UNION ALL ` + places + d.orderBy()
}

// scanThread reads a thread's replies. It reads none if the thread is in another channel.
func scanThread(d direction) string {
	replies := d.from(`SELECT arrived_at, seq FROM ingest.replies
        WHERE community_id = @community AND root_id = @thread AND arrived_at IS NOT NULL
            AND ingest.thread_channel(@community, @thread) = @channel_id`)
	return `SELECT k.arrived_at, k.seq, ` + eventColumns + ` FROM ` + replies + ` AS k
        CROSS JOIN ingest.events_by_seq(@community, k.seq) AS e` + d.orderBy()
}

func kindArray(kinds ...nostr.Kind) string {
	var list []string
	for _, k := range kinds {
		list = append(list, strconv.Itoa(int(k)))
	}
	return `'{` + strings.Join(list, ",") + `}'::integer[]`
}
