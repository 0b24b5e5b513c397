package importer

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Limits of one page. The last event can exceed pageBytes.
const (
	pageEvents = 2000
	pageBytes  = 2 << 20
)

type exportArgs struct {
	Community  int64
	Low        int64
	High       int64
	AfterID    []byte
	StateKinds []nostr.Kind
	Limit      int
	PageBytes  int
}

type exportRow struct {
	CreatedAt int64
	ID        []byte
	H         string
	Body      commitlog.JSON
}

// sqlExport omits kinds @state_kinds, the events that are waiting to be erased, and confined ones, which another
// relay would publish. IDs descend within a second, which is the order of the index.
var sqlExport = stmt.Query[exportArgs, exportRow](`
SELECT created_at, id, h, body FROM (
    SELECT *, sum(size) OVER (ORDER BY ord, id DESC ROWS UNBOUNDED PRECEDING) AS total FROM (
        SELECT e.ord, e.created_at, e.id, coalesce(c.h, '') AS h, e.size, e.body
        FROM ingest.events e
        LEFT JOIN ingest.channels_by_id(@community, e.channel_id) AS c ON c.deleted_at IS NULL
        WHERE e.community_id = @community AND public.whole_community(e.community_id) AND e.ord BETWEEN @low AND @high
            AND (e.ord > @low OR @after_id::bytea IS NULL OR e.id < @after_id)
            AND array_position(@state_kinds::integer[], e.kind) IS NULL
            AND (e.channel_id IS NULL OR c.h IS NOT NULL) AND NOT `+access.Confined("e")+`
            AND `+access.Unexpired("e", access.DatabaseTime)+`
            AND (e.kind = 62 OR NOT `+access.Vanished("@community", "e.pubkey", "e.created_at")+`)
        ORDER BY e.ord FETCH FIRST (@limit) ROWS WITH TIES) AS page
) AS sized
WHERE total - size < @page_bytes
ORDER BY ord, id DESC LIMIT @limit`, stmt.Uses("events_time"))

var sqlChannels = stmt.Query1[tenant.ID, string](`
SELECT h FROM ingest.channels WHERE community_id = $1 AND public.whole_community(community_id) ORDER BY id`,
	stmt.ScansCommunity("channels"))

// sqlMemberTags lists the members who are not banned, and then each ban and timeout with its expiry in
// Unix seconds, or 0. A replaced key counts as banned, because a thief may hold it.
var sqlMemberTags = stmt.Query1[tenant.ID, nostr.Tag](`
SELECT ARRAY['member', encode(m.pubkey, 'hex'), m.role] FROM ingest.community_members m
WHERE m.community_id = $1
    AND NOT `+access.LockedOut("$1", "m.pubkey")+`
UNION ALL
SELECT ARRAY['banned', encode(pubkey, 'hex'), coalesce(ceil(extract(epoch FROM expires_at))::bigint, 0)::text]
FROM ingest.banned_pubkeys WHERE community_id = $1 AND (expires_at IS NULL OR expires_at > now())
UNION ALL
SELECT ARRAY['banned', encode(pubkey, 'hex'), '0']
FROM ingest.archived_identities WHERE community_id = $1 AND public.whole_community(community_id)
    AND replaced_by IS NOT NULL AND NOT imported
UNION ALL
SELECT ARRAY['timeout', encode(pubkey, 'hex'), ceil(extract(epoch FROM expires_at))::bigint::text]
FROM ingest.timeouts WHERE community_id = $1 AND expires_at > now()`,
	stmt.ScansCommunity("archived_identities", "banned_pubkeys", "community_members", "timeouts"))

// sqlChannelMemberTags includes those who only need to sign in, as everybody does after a restore. That admits
// nobody to a closed community, because sqlMemberTags omits them.
var sqlChannelMemberTags = stmt.Query3[tenant.ID, int64, bool, nostr.Tag](`
SELECT ARRAY['p', encode(m.pubkey, 'hex'), '', m.role] FROM ingest.channel_members m
WHERE m.community_id = $1 AND m.channel_id = $2
    AND ($3 OR NOT `+access.LockedOut("$1", "m.pubkey")+` OR `+access.Lapsed("$1", "m.pubkey")+`)`,
	stmt.Uses("channel_members_pkey"))

var stateKinds = kind.List(func(r kind.Rules) bool { return r.Sender == kind.Relay && r.Class != kind.Regular })

// ExportEvents implements ingestv1.ImportServiceServer.
func (s *ImportServer) ExportEvents(
	ctx context.Context, req *ingestv1.ExportEventsRequest,
) (*ingestv1.ExportEventsResponse, error) {
	if len(req.GetAfterId()) == 0 {
		if _, err := s.Store.Modify(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(tx *txn.Tx) error {
			tx.Audit(audit.HistoryExported, audit.Community())
			return nil
		}); err != nil {
			return nil, rpcError(err)
		}
	}
	low, high := commitlog.OrdRange(req.GetSince(), req.GetUntil())
	if len(req.GetAfterId()) > 0 {
		after, err := nostrpb.Fixed[nostr.ID](req.GetAfterId(), "after_id")
		if err != nil {
			return nil, err
		}
		low = max(low, commitlog.Ord(req.GetSince(), after))
	}
	resp := &ingestv1.ExportEventsResponse{}
	err := sqlExport(exportArgs{
		Community: req.GetCommunity(), Low: low, High: high, AfterID: req.GetAfterId(), StateKinds: stateKinds,
		Limit: pageEvents, PageBytes: pageBytes,
	}).Each(ctx, s.Store.Pool, func(row exportRow) error {
		event := &ingestv1.ExportedEvent{CreatedAt: row.CreatedAt, Id: row.ID, Channel: row.H, Raw: row.Body}
		resp.Events = append(resp.Events, event)
		return nil
	})
	return resp, rpcError(err)
}

// ExportState implements ingestv1.ImportServiceServer. It does not use the stored member lists,
// which can be truncated or out of date.
func (s *ImportServer) ExportState(
	req *ingestv1.ExportStateRequest, stream grpc.ServerStreamingServer[ingestv1.ExportStateResponse],
) (err error) {
	key := s.Key
	if key == nil {
		if key, err = nostr.GenerateSecretKey(); err != nil {
			return err
		}
	}
	return rpcError(s.eachState(stream.Context(), tenant.ID(req.GetCommunity()),
		func(k nostr.Kind, tags nostr.Tags) error {
			ev := &nostr.Event{Kind: k, Tags: tags, CreatedAt: s.Now().Unix()}
			if err := ev.Sign(key); err != nil {
				return err
			}
			return stream.Send(&ingestv1.ExportStateResponse{Raw: ev.AppendJSON(nil), Pubkey: ev.PubKey[:]})
		}))
}

func (s *ImportServer) eachState(
	ctx context.Context, community tenant.ID, emit func(nostr.Kind, nostr.Tags) error,
) error {
	emitList := func(k nostr.Kind, first nostr.Tag, query *stmt.Rows[nostr.Tag]) error {
		tags, err := query.All(ctx, s.Store.Pool)
		if err != nil {
			return fmt.Errorf("list members: %w", err)
		}
		return emit(k, append(nostr.Tags{first}, tags...))
	}
	access, err := s.access(ctx, community)
	if err != nil {
		return err
	}
	if err := emitList(nostr.KindRelayMembers, nostr.Tag{"access", access}, sqlMemberTags(community)); err != nil {
		return err
	}
	channels, err := sqlChannels(community).All(ctx, s.Store.Pool)
	if err != nil {
		return fmt.Errorf("list channels: %w", err)
	}
	for _, h := range channels {
		var ch *channel.Channel
		var pins nostr.Tags
		if err := s.Store.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) (err error) {
			if ch, err = channel.Read(ctx, r, h); err != nil {
				return err
			}
			pins, err = channel.PinTags(ctx, r, ch)
			return err
		}); err != nil {
			return err
		}
		if !ch.Exists || ch.Deleted {
			continue
		}
		// A conversation keeps its banned participants, because they are part of its identity.
		if err := errors.Join(emit(nostr.KindChannelMetadata, ch.MetadataTags()), emitList(
			nostr.KindChannelMembers, nostr.Tag{"d", h}, sqlChannelMemberTags(community, ch.ID, ch.Type == channel.Direct),
		)); err != nil {
			return err
		}
		if pins == nil {
			continue
		}
		if err := emit(nostr.KindChannelPins, pins); err != nil {
			return err
		}
	}
	return nil
}
