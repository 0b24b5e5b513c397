package personaldata

import (
	"context"
	_ "embed" // for account.sql
	"encoding/json"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Limits of one page. The last event can exceed pageBytes.
const (
	pageEvents = 1000
	pageBytes  = 2 << 20
)

//go:embed account.sql
var accountSQL string

type accountRow struct {
	CommunityID string
	Account     string
}

var sqlAccount = stmt.Query2[tenant.ID, nostr.PubKey, accountRow](accountSQL,
	stmt.Uses("channel_members_pubkey", "hidden_members_pubkey", "group_members_pubkey",
		"credentials_issuer", "agents_owner", "devices_user"))

type eventsArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	After     int64
	Limit     int
	PageBytes int
}

type eventRow struct {
	Ord int64
	// Body is nil for an event that the export omits.
	Body commitlog.JSON
}

// sqlEvents returns a key's events and the chat messages that name it in a p tag, in the order of ord. A page never
// separates events with the same ord. Most of the tagged messages are other people's mentions. They count toward the
// limit, which bounds the statement's work.
var sqlEvents = stmt.Query[eventsArgs, eventRow](`
SELECT ord, body FROM (
    SELECT ord, body, sum(size) OVER (ORDER BY ord RANGE UNBOUNDED PRECEDING EXCLUDE GROUP) AS bytes_before FROM (
        SELECT q.ord, e.size, e.body FROM (
            (SELECT ord, seq, true AS own FROM ingest.events
                WHERE community_id = @community AND author_key = ingest.author_key(@pubkey) AND ord > @after
                ORDER BY ord FETCH FIRST (@limit) ROWS WITH TIES)
            UNION ALL
            SELECT ord, seq, false FROM (`+naming("@pubkey", "@after")+`) AS tagged
            ORDER BY ord FETCH FIRST (@limit) ROWS WITH TIES
        ) AS q
        LEFT JOIN ingest.events_by_seq(@community, q.seq) AS e
            ON (e.kind = 62 OR `+access.Live("@community", "e", access.DatabaseTime)+`
                OR `+access.Hidden("e")+`)
            AND CASE WHEN q.own THEN e.pubkey = @pubkey ELSE e.pubkey <> @pubkey AND `+isAssistantMessage+` END
    ) AS found
) AS sized
WHERE coalesce(bytes_before, 0) < @page_bytes ORDER BY ord`, stmt.Uses("events_author", "event_tags_key"))

// exportAccount implements api.ExportAccount.
func (s *Server) exportAccount(
	ctx context.Context, c httpapi.Caller, in api.PersonQuery,
) (out api.AccountExport, err error) {
	err = s.export(ctx, c, in, "account", func(r txn.Reader, keys []nostr.PubKey) error {
		row, err := sqlAccount(r.Community, keys[0]).One(ctx, r.Conn)
		out = api.AccountExport{CommunityID: row.CommunityID, Keys: keys, Account: json.RawMessage(row.Account)}
		return err
	})
	return out, err
}

// exportEvents implements api.ExportEvents.
func (s *Server) exportEvents(
	ctx context.Context, c httpapi.Caller, in api.EventExportQuery,
) (page api.EventExportPage, err error) {
	err = s.export(ctx, c, in.PersonQuery, "events", func(r txn.Reader, _ []nostr.PubKey) error {
		page = api.EventExportPage{Events: []json.RawMessage{}}
		args := eventsArgs{
			Community: r.Community, PubKey: in.PubKey, After: in.After, Limit: pageEvents, PageBytes: pageBytes,
		}
		return sqlEvents(args).Each(ctx, r.Conn, func(row eventRow) error {
			page.Next = row.Ord
			if row.Body == nil {
				return nil
			}
			ev, err := wire.DecodeEvent(row.Body, wire.Limits{})
			if err == nil && (ev.PubKey == in.PubKey || personBehind(ev) == in.PubKey) && !embedsEvent(ev) {
				page.Events = append(page.Events, json.RawMessage(row.Body))
			}
			return err
		})
	})
	return page, err
}

// embedsEvent reports whether ev is a repost that contains the reposted event (NIP-18).
func embedsEvent(ev *nostr.Event) bool {
	return (ev.Kind == nostr.KindRepost || ev.Kind == nostr.KindGenericRepost) && ev.Content != ""
}

// export reads a part of a person's data with fn. It succeeds only after the audit record is committed.
func (s *Server) export(
	ctx context.Context, c httpapi.Caller, q api.PersonQuery, part string, fn func(txn.Reader, []nostr.PubKey) error,
) error {
	var community tenant.ID
	err := s.read(ctx, q, func(r txn.Reader, keys []nostr.PubKey) error {
		community = r.Community
		return fn(r, keys)
	})
	if err != nil {
		return fmt.Errorf("export %s: %w", part, err)
	}
	_, err = s.DB.Modify(ctx, community, c.PubKey, func(tx *txn.Tx) error {
		tx.Audit(audit.UserExported, audit.User(q.PubKey).With("part", part))
		return nil
	})
	return err
}
