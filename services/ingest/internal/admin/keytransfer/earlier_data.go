package keytransfer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// earlierDataPage is small, because each event can be large.
const earlierDataPage = 25

type earlierDataArgs struct {
	Community tenant.ID
	Keys      []nostr.PubKey
	Kind      nostr.Kind
	After     int64
	Limit     int
}

type earlierDataRow struct {
	Ord int64
	// Body is nil for an event that is omitted. It counts toward the limit, which bounds the work.
	Body commitlog.JSON
}

// sqlEarlierData omits the events in channels, which the person may have left.
var sqlEarlierData = stmt.Query[earlierDataArgs, earlierDataRow](`
SELECT e.ord, CASE WHEN e.pubkey = q.key AND e.channel_id IS NULL
    AND `+access.Live("@community", "e", access.DatabaseTime)+` THEN e.body END AS body
FROM unnest(@keys::bytea[]) AS q (key) CROSS JOIN LATERAL (
    SELECT * FROM ingest.events
    WHERE author_key = ingest.author_key(q.key) AND nullif(kind, 9) = @kind AND community_id + 0 = @community
        AND ord > @after
    ORDER BY ord FETCH FIRST (@limit) ROWS WITH TIES) AS e
ORDER BY e.ord FETCH FIRST (@limit) ROWS WITH TIES`, stmt.Uses("events_author_kind"))

func (s *Store) earlierData(
	ctx context.Context, c httpapi.Caller, in api.EarlierDataQuery,
) (page api.EarlierDataPage, err error) {
	kind := nostr.Kind(in.Kind)
	after, err := strconv.ParseInt(cmp.Or(in.After, "-1"), 10, 64)
	switch {
	case err != nil:
		return page, fault.New(fault.Invalid, "after must be the previous page's next")
	case int(kind) != in.Kind, !kind.IsReplaceable() && !kind.IsAddressable():
		return page, fault.New(fault.Invalid, "kind must be replaceable or addressable")
	}
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		page = api.EarlierDataPage{Items: []api.EarlierData{}}
		keys, err := s.people.EarlierKeys(ctx, r)
		if err != nil || len(keys) == 0 {
			return err
		}
		rows, err := sqlEarlierData(earlierDataArgs{
			Community: r.Community, Keys: slices.Collect(maps.Keys(keys)), Kind: kind, After: after,
			Limit: earlierDataPage,
		}).All(ctx, r.Conn)
		if err != nil {
			return fmt.Errorf("read earlier keys' events: %w", err)
		}
		if len(rows) >= earlierDataPage {
			page.Next = strconv.FormatInt(rows[len(rows)-1].Ord, 10)
		}
		for _, row := range rows {
			if row.Body == nil {
				continue
			}
			ev, err := wire.DecodeEvent(row.Body, wire.Limits{})
			if err != nil {
				return fmt.Errorf("decode stored event: %w", err)
			}
			text, _ := nip44.Decrypt(keys[ev.PubKey], ev.PubKey, ev.Content) // the content need not be encrypted
			page.Items = append(page.Items, api.EarlierData{Event: api.RawEvent(row.Body), Text: text})
		}
		return nil
	})
	return page, err
}
