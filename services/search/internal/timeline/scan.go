// Package timeline reads a channel's top level or a thread in arrival order, and counts what a user
// has not read (ADR 84).
//
// Arrival order is (ingest.arrival, seq). Only a channel's top-level messages have an index in that
// order. An event's arrival is within api.ArrivalWindow of its created_at, so the other
// scans use an index on created_at with that margin, and sort the result.
package timeline

import (
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

// In the SQL fragments, t is a timeline with the columns channel_id and root_id, and e is an event.
const arrival = `ingest.arrival(e.created_at, e.committed_at, e.imported)`

var (
	window = strconv.Itoa(api.ArrivalWindow)
	// endOfTime is the highest created_at.
	endOfTime = strconv.FormatInt(commitlog.MaxCreatedAt, 10)
	// visible checks everything but the channel.
	visible = access.Unexpired("e", "@now") + ` AND ` + access.NotVanished + ` AND ` + access.InAudience
)

// Scan directions.
const (
	ascending  = "ASC"
	descending = "DESC"
)

// scan returns a query for the events of timeline t whose created_at is from low to high, ordered by
// created_at in the given direction.
type scan func(low, high, direction string) string

// scanChannel is the scan for a channel's top level.
func scanChannel(low, high, direction string) string {
	return `SELECT e.* FROM ingest.events e
        WHERE e.community_id = @community AND e.channel_id = t.channel_id AND NOT e.in_thread
            AND e.ord BETWEEN ` + firstOrd(low) + ` AND ` + firstOrd(high) + ` + 1073741823
        ORDER BY e.ord ` + direction
}

// scanThread is the scan for a thread.
func scanThread(low, high, direction string) string {
	return `SELECT e.* FROM (
            SELECT k.id FROM ingest.replies k
            WHERE k.community_id = @community AND k.root_id = t.root_id
                AND k.created_at BETWEEN ` + low + ` AND ` + high + `
            ORDER BY k.created_at ` + direction + `, k.id
        ) AS k
        CROSS JOIN ingest.events_by_id(@community, k.id) AS e`
}

// firstOrd returns the lowest ord of a second, or of the nearest one that can be stored.
func firstOrd(createdAt string) string {
	return `(least(greatest(` + createdAt + `, 0), ` + endOfTime + `)::bigint << 30)`
}

// kindArray returns a SQL array of the kinds that count as unread.
func kindArray() string {
	var list []string
	for _, k := range api.MessageKinds() {
		list = append(list, strconv.Itoa(int(k)))
	}
	return `'{` + strings.Join(list, ",") + `}'::integer[]`
}
