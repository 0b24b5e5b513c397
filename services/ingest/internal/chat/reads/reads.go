// Package reads stores users' read positions (ADR 84). A position is neither an event nor an entry
// of the log, so moving one takes no community lock and leaves no audit record.
package reads

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type markArgs struct {
	Community tenant.ID
	Reader    nostr.PubKey
	Channels  []string
	Roots     [][]byte
	IDs       [][]byte
	Unread    []bool
	Follow    []*bool
}

// sqlMark applies marks and returns the 1-based ordinals of those that moved a position. A position
// never lies in the future, where it would hide the messages that arrive until then. Rows are locked in
// key order, so that two devices cannot deadlock.
var sqlMark = stmt.Query[markArgs, int](`
WITH marks AS (
    SELECT q.n, ch.id AS channel_id, q.root_id, q.unread, q.follow, target.seq - q.unread::integer AS seq,
        least(target.arrived_at, floor(date_part('epoch', clock_timestamp()))::bigint) AS arrived_at
    FROM unnest(@channels::text[], @roots::bytea[], @ids::bytea[], @unread::boolean[], @follow::boolean[])
        WITH ORDINALITY AS q (h, root_id, id, unread, follow, n)
    JOIN ingest.channels_by_h(@community, q.h) AS ch ON ` + access.SeesChannel("@community", "ch", "@reader") + `
    CROSS JOIN LATERAL (
        SELECT ingest.arrival(e.created_at, e.committed_at, e.imported) AS arrived_at, e.seq
        FROM ingest.events_by_id(@community, q.id) AS e
        WHERE e.channel_id = ch.id AND e.audience IS NULL
            AND ` + access.Live("@community", "e", access.DatabaseTime) + `
        UNION ALL
        SELECT NULL, h.seq FROM commitlog.heads h WHERE h.community_id = @community AND q.id = ''
    ) AS target
    WHERE ` + access.Admitted("@community", "@reader") + ` AND (q.root_id = '' OR ingest.thread_channel(@community,
        q.root_id) = ch.id)
), moved AS (
    INSERT INTO ingest.read_positions AS p (
        community_id, pubkey, channel_id, root_id, arrived_at, seq, rewound_at, unfollowed_seq)
    SELECT @community, @reader, channel_id, root_id, arrived_at, seq, CASE WHEN unread OR follow
        THEN clock_timestamp() END,
        CASE WHEN NOT follow THEN seq END
    FROM marks ORDER BY channel_id, root_id
    ON CONFLICT (community_id, pubkey, channel_id, root_id) DO UPDATE
    SET arrived_at = excluded.arrived_at, seq = excluded.seq,
        rewound_at = CASE WHEN excluded.unfollowed_seq IS NULL THEN coalesce(excluded.rewound_at, p.rewound_at) END,
        unfollowed_seq = coalesce(excluded.unfollowed_seq, p.unfollowed_seq)
    WHERE excluded.rewound_at IS NOT NULL OR excluded.unfollowed_seq IS NOT NULL
        OR (excluded.arrived_at, excluded.seq) > (p.arrived_at, p.seq)
    RETURNING channel_id, root_id
)
SELECT n FROM marks JOIN moved USING (channel_id, root_id) ORDER BY n`)

var sqlForgetUser = stmt.Exec2[tenant.ID, nostr.PubKey](`
DELETE FROM ingest.read_positions WHERE community_id = $1 AND pubkey = $2`, stmt.Uses("read_positions_pkey"))

// sqlMoveUser moves the positions of key $2 to key $3, except where that has its own.
var sqlMoveUser = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
WITH moved AS (DELETE FROM ingest.read_positions WHERE community_id = $1 AND pubkey = $2 RETURNING *)
INSERT INTO ingest.read_positions (
    community_id, pubkey, channel_id, root_id, arrived_at, seq, rewound_at, unfollowed_seq)
SELECT $1, $3, channel_id, root_id, arrived_at, seq, rewound_at, unfollowed_seq FROM moved
ON CONFLICT DO NOTHING`, stmt.Uses("read_positions_pkey"))

// Register makes a request to vanish (NIP-62) delete the user's positions, and a replacement key
// inherit them.
func Register(r *command.Registry) {
	r.OnReplace(func(ctx context.Context, tx *txn.Tx, k command.Replacement) error {
		return tx.Run(ctx, "move read positions", sqlMoveUser(tx.Community, k.Old, k.New))
	})
	r.OnVanish(func(ctx context.Context, tx *txn.Tx) error {
		return tx.Run(ctx, "delete read positions", sqlForgetUser(tx.Community, tx.Actor))
	})
}

// Server implements ingestv1.ReadServiceServer.
type Server struct {
	ingestv1.UnimplementedReadServiceServer

	DB  *events.Store
	Bus *bus.Bus
	// Key signs the notifications. If it is nil, there are none.
	Key *nostr.SecretKey
	Now func() time.Time
	// Moved counts the positions that moved.
	Moved metric.Int64Counter
	// Log should be sampled, because an outage of NATS fails every notification.
	Log *slog.Logger
}

// MarkRead implements ingestv1.ReadServiceServer.
func (s *Server) MarkRead(ctx context.Context, req *ingestv1.MarkReadRequest) (*ingestv1.MarkReadResponse, error) {
	if len(req.GetReader()) != len(nostr.PubKey{}) {
		return nil, fault.New(fault.Invalid, "reader must have 32 bytes")
	}
	reader := nostr.PubKey(req.GetReader())
	update := api.ReadUpdate{Client: req.GetClient()}
	for _, m := range req.GetMarks() {
		update.Marks = append(update.Marks, api.Mark{
			Timeline: api.Timeline{Channel: m.GetChannel(), Thread: api.IDOf(m.GetThread())},
			Message:  api.IDOf(m.GetMessage()), Unread: m.GetUnread(), Follow: m.Follow,
		})
	}
	err := update.Validate()
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	if update.Marks, err = s.apply(ctx, tenant.ID(req.GetCommunity()), reader, update.Marks); err != nil {
		return nil, txn.RPCError(fmt.Errorf("move read positions: %w", err), "save read positions")
	}
	s.Moved.Add(ctx, int64(len(update.Marks)))
	if err := s.notify(ctx, tenant.ID(req.GetCommunity()), reader, update); err != nil {
		s.Log.LogAttrs(ctx, slog.LevelWarn, "failed to announce read positions", slog.Any(telemetry.KeyError, err))
	}
	return &ingestv1.MarkReadResponse{}, nil
}

// apply returns the marks that moved a position.
func (s *Server) apply(
	ctx context.Context, community tenant.ID, reader nostr.PubKey, marks []api.Mark,
) (moved []api.Mark, err error) {
	var channels []string
	var roots, ids [][]byte
	var unread []bool
	var follow []*bool
	for _, m := range marks {
		channels = append(channels, m.Channel)
		roots = append(roots, api.IDBytes(m.Thread))
		ids = append(ids, api.IDBytes(m.Message))
		unread = append(unread, m.Unread)
		follow = append(follow, m.Follow)
	}
	err = s.DB.Retry(ctx, func(conn *pgx.Conn) error {
		args := markArgs{
			Community: community, Reader: reader, Channels: channels, Roots: roots, IDs: ids, Unread: unread,
			Follow: follow,
		}
		moved = []api.Mark{}
		return sqlMark(args).Each(ctx, conn, func(n int) error {
			moved = append(moved, marks[n-1])
			return nil
		})
	})
	return moved, err
}

// notify sends an ephemeral event that only reader can receive.
func (s *Server) notify(ctx context.Context, community tenant.ID, reader nostr.PubKey, update api.ReadUpdate) error {
	if s.Key == nil || len(update.Marks) == 0 {
		return nil
	}
	content, err := json.Marshal(update)
	if err != nil {
		return err
	}
	ev := &nostr.Event{
		Kind: nostr.KindReadPositions, CreatedAt: s.Now().Unix(), Content: string(content),
		// Clients would drop a second update with the same ID.
		Tags: nostr.Tags{{"p", reader.String()}, {"nonce", rand.Text()}},
	}
	if err := ev.Sign(s.Key); err != nil {
		return err
	}
	ve := &policy.ValidatedEvent{Event: ev}
	ve.Community = community
	state, err := s.DB.ReadState(ctx, []*policy.ValidatedEvent{ve})
	if err != nil {
		return err
	}
	envelope := &commonv1.Envelope{Header: events.NewHeader(ve, state, policy.Channel{}), Raw: ev.AppendJSON(nil)}
	payload, err := proto.Marshal(&busv1.EnvelopeBatch{Envelopes: []*commonv1.Envelope{envelope}})
	if err != nil {
		return err
	}
	return s.Bus.Notify(ctx, subject.Ephemeral(community), payload)
}
