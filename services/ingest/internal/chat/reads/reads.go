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
	// These hold the position that a mark restores. Seqs has -1 for every other mark.
	Arrivals, Seqs, Rewinds []int64
}

// movedRow has the 1-based ordinal of a mark, and the position that the mark replaced.
type movedRow struct {
	N                         int
	ArrivedAt, Seq, RewoundAt int64
}

// isRestored is true if the conflicting row comes from a mark that restores a position.
const isRestored = `(excluded.channel_id, excluded.root_id) IN (SELECT channel_id, root_id FROM marks WHERE restores)`

// sqlMark applies marks and returns those that moved a position. The last SELECT sees the rows as they
// were before the statement. A position never lies in the future, where it would hide the messages
// that arrive until then. Rows are locked in key order, so that two devices cannot deadlock.
var sqlMark = stmt.Query[markArgs, movedRow](`
WITH marks AS (
    SELECT q.n, ch.id AS channel_id, q.root_id, q.unread, q.follow, target.seq - q.unread::integer AS seq,
        least(target.arrived_at, floor(date_part('epoch', clock_timestamp()))::bigint) AS arrived_at,
        q.seq >= 0 AS restores, CASE WHEN q.unread OR q.follow THEN clock_timestamp()
            ELSE timestamptz 'epoch' + nullif(q.rewound_at, 0) * interval '1 microsecond' END AS rewound_at
    FROM unnest(@channels::text[], @roots::bytea[], @ids::bytea[], @unread::boolean[], @follow::boolean[],
        @arrivals::bigint[], @seqs::bigint[], @rewinds::bigint[])
        WITH ORDINALITY AS q (h, root_id, id, unread, follow, arrived_at, seq, rewound_at, n)
    JOIN ingest.channels_by_h(@community, q.h) AS ch ON ` + access.SeesChannel("@community", "ch", "@reader") + `
    CROSS JOIN LATERAL (
        SELECT ingest.arrival(e.created_at, e.committed_at, e.imported) AS arrived_at, e.seq
        FROM ingest.events_by_id(@community, q.id) AS e
        WHERE e.channel_id = ch.id AND e.audience IS NULL
            AND ` + access.Live("@community", "e", access.DatabaseTime) + `
        UNION ALL
        SELECT NULL, h.seq FROM commitlog.heads h WHERE h.community_id = @community AND q.id = '' AND q.seq < 0
        UNION ALL
        SELECT q.arrived_at, q.seq WHERE q.seq >= 0
    ) AS target
    WHERE ` + access.Admitted("@community", "@reader") + ` AND (q.root_id = '' OR ingest.thread_channel(@community,
        q.root_id) = ch.id)
), moved AS (
    INSERT INTO ingest.read_positions AS p (
        community_id, pubkey, channel_id, root_id, arrived_at, seq, rewound_at, unfollowed_seq)
    SELECT @community, @reader, channel_id, root_id, arrived_at, seq, rewound_at, CASE WHEN NOT follow THEN seq END
    FROM marks ORDER BY channel_id, root_id
    ON CONFLICT (community_id, pubkey, channel_id, root_id) DO UPDATE
    SET arrived_at = excluded.arrived_at, seq = excluded.seq,
        rewound_at = CASE WHEN ` + isRestored + ` THEN excluded.rewound_at
            WHEN excluded.unfollowed_seq IS NULL THEN coalesce(excluded.rewound_at, p.rewound_at) END,
        unfollowed_seq = coalesce(excluded.unfollowed_seq, p.unfollowed_seq)
    WHERE excluded.rewound_at IS NOT NULL OR excluded.unfollowed_seq IS NOT NULL OR ` + isRestored + `
        OR (excluded.arrived_at, excluded.seq) > (p.arrived_at, p.seq)
    RETURNING channel_id, root_id
)
SELECT m.n, coalesce(old.arrived_at, 0) AS arrived_at, coalesce(old.seq, 0) AS seq,
    coalesce((extract(epoch FROM old.rewound_at) * 1000000)::bigint, 0) AS rewound_at
FROM marks m JOIN moved ON moved.channel_id = m.channel_id AND moved.root_id = m.root_id
LEFT JOIN ingest.read_positions_by_key(@community, @reader, m.channel_id, m.root_id) AS old ON true
ORDER BY m.n`)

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
	// Key signs the notifications and seals previous positions. If it is nil, there are neither.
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
			Message:  api.IDOf(m.GetMessage()), Unread: m.GetUnread(), Follow: m.Follow, Position: m.GetPosition(),
		})
	}
	err := update.Validate()
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	community := tenant.ID(req.GetCommunity())
	seals, err := newSealer(s.Key, community, reader)
	if err != nil {
		return nil, err
	}
	args, err := arguments(seals, update.Marks)
	if err != nil {
		return nil, err
	}
	var rows []movedRow
	err = s.DB.Retry(ctx, func(conn *pgx.Conn) (err error) {
		rows, err = sqlMark(args).All(ctx, conn)
		return err
	})
	if err != nil {
		return nil, txn.RPCError(fmt.Errorf("move read positions: %w", err), "save read positions")
	}
	resp := &ingestv1.MarkReadResponse{}
	moved := api.ReadUpdate{Client: update.Client}
	for _, row := range rows {
		m := update.Marks[row.N-1]
		moved.Marks = append(moved.Marks, m)
		if s.Key != nil {
			resp.Previous = append(resp.Previous, &ingestv1.ReadMark{
				Channel: m.Channel, Thread: api.IDBytes(m.Thread),
				Position: seals.seal(m.Timeline, position{row.ArrivedAt, row.Seq, row.RewoundAt}),
			})
		}
	}
	s.Moved.Add(ctx, int64(len(rows)))
	if err := s.notify(ctx, community, reader, moved); err != nil {
		s.Log.LogAttrs(ctx, slog.LevelWarn, "failed to announce read positions", slog.Any(telemetry.KeyError, err))
	}
	return resp, nil
}

// arguments returns the arguments of sqlMark for the user of seals.
func arguments(seals sealer, marks []api.Mark) (args markArgs, err error) {
	args = markArgs{Community: seals.community, Reader: seals.reader}
	for _, m := range marks {
		restored := position{seq: -1}
		if m.Position != "" {
			if restored, err = seals.open(m.Timeline, m.Position); err != nil {
				return args, err
			}
		}
		args.Channels = append(args.Channels, m.Channel)
		args.Roots = append(args.Roots, api.IDBytes(m.Thread))
		args.IDs = append(args.IDs, api.IDBytes(m.Message))
		args.Unread = append(args.Unread, m.Unread)
		args.Follow = append(args.Follow, m.Follow)
		args.Arrivals = append(args.Arrivals, restored.arrivedAt)
		args.Seqs = append(args.Seqs, restored.seq)
		args.Rewinds = append(args.Rewinds, restored.rewoundAt)
	}
	return args, nil
}

// notify tells reader's devices about marks.
func (s *Server) notify(ctx context.Context, community tenant.ID, reader nostr.PubKey, update api.ReadUpdate) error {
	if len(update.Marks) == 0 {
		return nil
	}
	content, err := json.Marshal(update)
	if err != nil {
		return err
	}
	return s.Tell(ctx, community, reader, nostr.KindReadPositions, string(content))
}

// Tell sends an ephemeral event of kind k, which only reader must be able to receive. The caller must have just
// checked reader's access. Without a relay key, it does nothing.
func (s *Server) Tell(
	ctx context.Context, community tenant.ID, reader nostr.PubKey, k nostr.Kind, content string,
) error {
	if s.Key == nil {
		return nil
	}
	ev := &nostr.Event{
		Kind: k, CreatedAt: s.Now().Unix(), Content: content,
		// Clients would drop a second update with the same ID.
		Tags: nostr.Tags{{"p", reader.String()}, {"nonce", rand.Text()}},
	}
	if err := ev.SignRandomized(s.Key); err != nil {
		return err
	}
	ve := &policy.ValidatedEvent{Event: ev}
	ve.Community = community
	// The header needs no access versions, because the caller has just checked the access of the only recipient.
	header := events.NewHeader(ve, &policy.State{}, policy.Channel{})
	envelope := &commonv1.Envelope{Header: header, Raw: ev.AppendJSON(nil)}
	payload, err := proto.Marshal(&busv1.EnvelopeBatch{Envelopes: []*commonv1.Envelope{envelope}})
	if err != nil {
		return err
	}
	return s.Bus.Notify(ctx, subject.Ephemeral(community), payload)
}
