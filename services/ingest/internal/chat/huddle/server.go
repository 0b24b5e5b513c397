package huddle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type joinableArgs struct {
	Community tenant.ID
	Channel   string
	Parent    string
	Actor     nostr.PubKey
}

// sqlJoinable finds the huddle with backing channel @channel and parent channel @parent, if user @actor
// may join it.
var sqlJoinable = stmt.Query[joinableArgs, uuid.UUID](`
SELECT r.id FROM ingest.channels b
CROSS JOIN ingest.huddles_by_channel_id(@community, b.id) AS r
CROSS JOIN ingest.channels_by_id(@community, r.parent_id) AS p
WHERE b.community_id = @community AND b.h = @channel AND p.h = @parent AND b.archived_at IS NULL
    AND p.archived_at IS NULL
    AND ` + speaks("@actor"))

type renewArgs struct {
	Community  tenant.ID
	HuddleID   uuid.UUID
	Admissions []uuid.UUID
	Lease      float64
}

// sqlRenew takes no community lock, which would invalidate the cached permissions every few seconds. It
// skips locked rows, because waiting could deadlock with a transaction that ejects several peers.
var sqlRenew = stmt.Exec[renewArgs](`
UPDATE ingest.huddle_peers SET expires_at = now() + make_interval(secs => @lease)
WHERE community_id = @community AND huddle_id = @huddle_id AND admission = ANY (ARRAY(
    SELECT admission FROM ingest.huddle_peers
    WHERE community_id = @community AND huddle_id = @huddle_id AND admission = ANY (@admissions::uuid[])
        AND left_revision IS NULL
    FOR UPDATE SKIP LOCKED))`, stmt.Uses("huddle_peers_pkey"))

type abandonedRow struct {
	Community tenant.ID
	ID        uuid.UUID
}

// sqlAbandoned finds the rooms that no gateway renews, except in communities that are being deleted.
var sqlAbandoned = stmt.Query1[int, abandonedRow](`
SELECT r.community_id AS community, r.id FROM ingest.huddles r
WHERE r.ends_at <= now()
    AND NOT EXISTS (SELECT FROM ingest.huddle_peers s
        WHERE s.community_id = r.community_id AND s.huddle_id = r.id
            AND s.left_revision IS NULL AND s.expires_at > now() OFFSET 0)
    AND (SELECT c.deleting_at IS NULL FROM ingest.communities c WHERE c.id = r.community_id)
ORDER BY r.ends_at LIMIT $1`, stmt.Uses("huddle_peers_pkey", "huddles_ends_at"),
	stmt.WallClock("a huddle can be started again"), stmt.CrossesCommunities("huddles"))

// Server implements ingestv1.HuddleServiceServer. It is safe for concurrent use.
type Server struct {
	ingestv1.UnimplementedHuddleServiceServer
	DB *events.Store
}

var (
	// errNotJoinable means that a huddle is missing or that the user has no access to it.
	errNotJoinable = errors.New("huddle not found")
	// errRefused rolls back a join whose response has a refusal.
	errRefused = errors.New("join refused")
)

// JoinHuddle admits a socket, and adds its user to the backing channel.
func (s *Server) JoinHuddle(
	ctx context.Context, req *ingestv1.JoinHuddleRequest,
) (*ingestv1.JoinHuddleResponse, error) {
	key, err := nostrpb.Fixed[nostr.PubKey](req.GetPubkey(), "pubkey")
	if err != nil {
		return nil, err
	}
	admission, err := parseID(req.GetAdmission())
	if err != nil {
		return nil, err
	}
	notMember := &ingestv1.JoinHuddleResponse{Refusal: ingestv1.HuddleRefusal_HUDDLE_REFUSAL_NOT_MEMBER}
	if !nostr.ValidChannelID(req.GetChannel()) || !nostr.ValidChannelID(req.GetParent()) {
		return notMember, nil
	}
	resp := &ingestv1.JoinHuddleResponse{}
	err = s.DB.Precheck(ctx, tenant.ID(req.GetCommunity()), key, func(db txn.Reader) error {
		_, err := findJoinable(ctx, db, req)
		return err
	})
	if err == nil {
		_, err = s.DB.ModifyActive(ctx, tenant.ID(req.GetCommunity()), key, func(tx *txn.Tx) error {
			return join(ctx, tx, req, admission, resp)
		})
	}
	switch {
	case errors.Is(err, errNotJoinable), errors.Is(err, txn.ErrNoCommunity):
		return notMember, nil
	case err != nil && !errors.Is(err, errRefused):
		return nil, txn.RPCError(err, "join the huddle")
	}
	return resp, nil
}

// findJoinable returns the room that req names, if db.Actor may join it, or errNotJoinable.
func findJoinable(ctx context.Context, db txn.Reader, req *ingestv1.JoinHuddleRequest) (id uuid.UUID, err error) {
	args := joinableArgs{
		Community: db.Community, Channel: req.GetChannel(), Parent: req.GetParent(), Actor: db.Actor,
	}
	err = sqlJoinable(args).Scan(ctx, db.Conn, &id)
	if errors.Is(err, pgx.ErrNoRows) {
		return id, errNotJoinable
	}
	return id, err
}

// join fills in resp. It returns errRefused if resp is a refusal.
func join(
	ctx context.Context, tx *txn.Tx, req *ingestv1.JoinHuddleRequest, admission uuid.UUID,
	resp *ingestv1.JoinHuddleResponse,
) error {
	resp.Reset()
	id, err := findJoinable(ctx, tx.Reader, req)
	if err != nil {
		return err
	}
	r, err := load(ctx, tx.Reader, id)
	if err != nil {
		return err
	}
	r.prune()
	var newcomer *peer
	if r.find(admission) == nil { // otherwise this is a retry
		r.replaceOwnPeer(tx.Actor)
		resp.Refusal = r.refusal(req.GetProtocol())
		if resp.GetRefusal() != admitted {
			resp.Protocol = r.protocol
			return errRefused
		}
		r.protocol = req.GetProtocol()
		newcomer = r.add(admission, tx.Actor)
	}
	if err := channel.Enter(ctx, tx, r.backing); err != nil {
		return err
	}
	resp.Roster = r.roster()
	return r.settle(ctx, tx, newcomer)
}

const admitted = ingestv1.HuddleRefusal_HUDDLE_REFUSAL_UNSPECIFIED

func (r *room) refusal(protocol uint32) ingestv1.HuddleRefusal {
	switch {
	case r.ended:
		return ingestv1.HuddleRefusal_HUDDLE_REFUSAL_ENDED
	case len(r.peers) >= MaxPeers:
		return ingestv1.HuddleRefusal_HUDDLE_REFUSAL_FULL
	case len(r.peers) > 0 && protocol != r.protocol:
		return ingestv1.HuddleRefusal_HUDDLE_REFUSAL_PROTOCOL
	}
	return admitted
}

// replaceOwnPeer removes the least recently renewed socket of key, if the key or the room is at its
// limit. The sockets of a crashed gateway would otherwise keep their own clients out until the
// leases expire, which is longer than clients retry.
func (r *room) replaceOwnPeer(key nostr.PubKey) {
	own := slices.DeleteFunc(slices.Clone(r.peers), func(p *peer) bool { return p.key != key })
	if len(own) >= MaxPeersPerKey || len(own) > 0 && len(r.peers) >= MaxPeers {
		r.remove(slices.MinFunc(own, func(a, b *peer) int { return a.expiresAt.Compare(b.expiresAt) }))
	}
}

// RenewHuddle extends leases and returns the roster. It takes the community lock only if the roster
// must change.
func (s *Server) RenewHuddle(
	ctx context.Context, req *ingestv1.RenewHuddleRequest,
) (*ingestv1.RenewHuddleResponse, error) {
	id, err := parseID(req.GetRoom())
	if err != nil {
		return nil, err
	}
	admissions := make([]uuid.UUID, len(req.GetAdmissions()))
	for i, text := range req.GetAdmissions() {
		if admissions[i], err = parseID(text); err != nil {
			return nil, err
		}
	}
	var r *room
	err = s.DB.Precheck(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(db txn.Reader) (err error) {
		args := renewArgs{Community: db.Community, HuddleID: id, Admissions: admissions, Lease: lease.Seconds()}
		if _, err := sqlRenew(args).Exec(ctx, db.Conn); err != nil {
			return fmt.Errorf("renew leases: %w", err)
		}
		r, err = load(ctx, db, id)
		return err
	})
	if err == nil && r != nil && r.needsSettling() {
		r, err = s.settle(ctx, tenant.ID(req.GetCommunity()), id, uuid.Nil())
	}
	if err != nil {
		return nil, txn.RPCError(err, "renew the huddle")
	}
	if r == nil {
		return &ingestv1.RenewHuddleResponse{Roster: &busv1.HuddleRoster{Room: req.GetRoom(), Ended: true}}, nil
	}
	return &ingestv1.RenewHuddleResponse{Roster: r.roster()}, nil
}

// LeaveHuddle takes a socket out of the roster, and publishes its departure.
func (s *Server) LeaveHuddle(
	ctx context.Context, req *ingestv1.LeaveHuddleRequest,
) (*ingestv1.LeaveHuddleResponse, error) {
	id, err := parseID(req.GetRoom())
	if err != nil {
		return nil, err
	}
	admission, err := parseID(req.GetAdmission())
	if err != nil {
		return nil, err
	}
	if _, err := s.settle(ctx, tenant.ID(req.GetCommunity()), id, admission); err != nil {
		return nil, txn.RPCError(err, "leave the huddle")
	}
	return &ingestv1.LeaveHuddleResponse{}, nil
}

// settle brings a room up to date, without the peer that has the admission leaving, if any. It returns
// nil if the room or its community does not exist.
func (s *Server) settle(ctx context.Context, community tenant.ID, id, leaving uuid.UUID) (r *room, err error) {
	_, err = s.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
		if r, err = load(ctx, tx.Reader, id); err != nil || r == nil {
			return err
		}
		if p := r.find(leaving); p != nil {
			r.depart(p)
		}
		r.prune()
		return r.settle(ctx, tx, nil)
	})
	if errors.Is(err, txn.ErrNoCommunity) {
		return nil, nil //nolint:nilnil // a finished huddle is not an error
	}
	return r, err
}

// Sweep settles up to limit rooms that no gateway renews, and returns the number found. A room whose
// leases have just expired gets its grace period, so that a database outage does not end it.
func (s *Server) Sweep(ctx context.Context, limit int) (int, error) {
	keys, err := sqlAbandoned(limit).All(ctx, s.DB.Pool)
	for _, k := range keys {
		_, settleErr := s.settle(ctx, k.Community, k.ID, uuid.Nil())
		err = errors.Join(err, settleErr)
	}
	if err != nil {
		return 0, fmt.Errorf("finish huddles: %w", err)
	}
	return len(keys), nil
}

func parseID(text string) (uuid.UUID, error) {
	id, err := uuid.Parse(text)
	if err != nil {
		return id, fault.Wrap(fault.Invalid, "a room or admission must be a UUID", err)
	}
	return id, nil
}
