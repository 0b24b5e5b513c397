// Package history implements the operator's import and export RPCs. Imported events pass through
// the same verifier and transaction as client events, under the rules of policy.Import. The server
// keeps no state between calls: the client orders the input and tracks its progress.
package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/tenant"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/curation"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
	"github.com/apiary-relay/apiary/services/ingest/internal/verify"
)

// Server implements ingestv1.HistoryServiceServer. All fields except Key are required.
type Server struct {
	ingestv1.UnimplementedHistoryServiceServer

	Store       *events.Store
	Communities *communities.Store
	Identities  *identity.Store
	Verifier    *verify.Pool
	// Key is the relay's signing key.
	Key *nostr.SecretKey
	// Now is the clock.
	Now func() time.Time
	// OnPurgePending is called when a vanish request needs background cleanup. It must not block.
	OnPurgePending func()
	// Imported counts events by outcome.
	Imported metric.Int64Counter
}

// Index: communities_pkey.
const sqlAccess = `SELECT access FROM ingest.communities WHERE id = $1 AND deleting_at IS NULL`

// FindCommunity implements ingestv1.HistoryServiceServer.
func (s *Server) FindCommunity(
	ctx context.Context, req *ingestv1.FindCommunityRequest,
) (*ingestv1.FindCommunityResponse, error) {
	host, err := tenant.NormalizeHost(req.GetHost())
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, "invalid hostname", err)
	}
	resp := &ingestv1.FindCommunityResponse{}
	if s.Key != nil {
		key := s.Key.PubKey()
		resp.RelayKey = key[:]
	}
	if resp.Community, err = s.Communities.CommunityByHost(ctx, host); err == nil {
		resp.Access, err = s.access(ctx, resp.GetCommunity())
	}
	return resp, rpcError(err)
}

// access returns a community's access policy, or txn.ErrNoCommunity.
func (s *Server) access(ctx context.Context, community int64) (access string, err error) {
	err = s.Store.Pool.QueryRow(ctx, sqlAccess, community).Scan(&access)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", txn.ErrNoCommunity
	}
	return access, err
}

// ImportChannel implements ingestv1.HistoryServiceServer.
func (s *Server) ImportChannel(
	ctx context.Context, req *ingestv1.ImportChannelRequest,
) (resp *ingestv1.ImportChannelResponse, err error) {
	state := make([]*nostr.Event, len(req.GetState()))
	for i, raw := range req.GetState() {
		if state[i], err = wire.DecodeEvent(raw, wire.Limits{}); err != nil {
			return nil, fault.Wrap(fault.Invalid, "malformed state event", err)
		}
	}
	source, v := channel.ParseState(state)
	if !v.Accepted() {
		return &ingestv1.ImportChannelResponse{Rejection: v.Message}, nil
	}
	_, err = s.Store.Modify(ctx, req.GetCommunity(), rpc.Operator(ctx), func(tx *txn.Tx) (err error) {
		resp = &ingestv1.ImportChannelResponse{}
		resp.Channel, resp.Created, err = source.Import(ctx, tx)
		if resp.GetCreated() {
			curation.ImportPins(tx, state)
		}
		return err
	})
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok {
		return &ingestv1.ImportChannelResponse{Rejection: rejected.Error()}, nil
	}
	return resp, rpcError(err)
}

// maxMembers keeps the events that ImportMembers emits within one bus message.
const maxMembers = 100

// ImportMembers implements ingestv1.HistoryServiceServer.
func (s *Server) ImportMembers(
	ctx context.Context, req *ingestv1.ImportMembersRequest,
) (resp *ingestv1.ImportMembersResponse, err error) {
	keys, err := parseKeys(slices.Concat(req.GetAdmins(), req.GetGuests(), req.GetMembers()))
	if err != nil {
		return nil, err
	}
	_, err = s.Store.Modify(ctx, req.GetCommunity(), rpc.Operator(ctx), func(tx *txn.Tx) error {
		resp = &ingestv1.ImportMembersResponse{}
		for i, key := range keys {
			role, roleErr := tx.Role(ctx, key)
			banned, err := tx.IsBanned(ctx, key)
			if err := cmp.Or(roleErr, err); err != nil {
				return err
			}
			if role != "" || banned {
				continue
			}
			switch {
			case i < len(req.GetAdmins()):
				role = policy.RoleAdmin
			case i < len(req.GetAdmins())+len(req.GetGuests()):
				role = policy.RoleGuest
			default:
				role = policy.RoleMember
			}
			tx.Audit(audit.MemberAdded, audit.User(key).With("role", string(role)))
			if err := membership.Put(ctx, tx, key, role); err != nil {
				return err
			}
			resp.Added++
		}
		return nil
	})
	return resp, rpcError(err)
}

func parseKeys(list [][]byte) (keys []nostr.PubKey, err error) {
	for i, b := range list {
		if i == maxMembers || len(b) != len(nostr.PubKey{}) {
			return nil, fault.New(fault.Invalid, fmt.Sprintf("need at most %d keys of 32 bytes", maxMembers))
		}
		keys = append(keys, nostr.PubKey(b))
	}
	return keys, nil
}

func rpcError(err error) error {
	if errors.Is(err, txn.ErrNoCommunity) {
		return fault.Wrap(fault.NotFound, "community not found", err)
	}
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok {
		return fault.Wrap(rejected.Verdict.Reason, rejected.Error(), err)
	}
	return txn.RPCError(err, "reach the database")
}
