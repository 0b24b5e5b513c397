package importer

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
	"github.com/apiary-relay/apiary/pkg/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/tenant"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/keytransfer"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
	"github.com/apiary-relay/apiary/services/ingest/internal/verify"
)

// HistoryServer implements ingestv1.ImportServiceServer. All fields except Key are required.
type HistoryServer struct {
	ingestv1.UnimplementedImportServiceServer

	Store       *events.Store
	Communities *communities.Store
	Identities  *keytransfer.Store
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

var sqlAccess = stmt.Query1[tenant.ID, string](`
SELECT access FROM ingest.communities WHERE id = $1 AND deleting_at IS NULL`)

// FindCommunity implements ingestv1.ImportServiceServer.
func (s *HistoryServer) FindCommunity(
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
	community, err := s.Communities.CommunityByHost(ctx, host)
	if err == nil {
		resp.Community = int64(community)
		resp.Access, err = s.access(ctx, tenant.ID(resp.GetCommunity()))
	}
	return resp, historyError(err)
}

// access returns a community's access policy, or txn.ErrNoCommunity.
func (s *HistoryServer) access(ctx context.Context, community tenant.ID) (access string, err error) {
	err = sqlAccess(community).Scan(ctx, s.Store.Pool, &access)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", txn.ErrNoCommunity
	}
	return access, err
}

// ImportChannel implements ingestv1.ImportServiceServer.
func (s *HistoryServer) ImportChannel(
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
	_, err = s.Store.Modify(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(tx *txn.Tx) (err error) {
		resp = &ingestv1.ImportChannelResponse{}
		resp.Channel, resp.Created, err = source.Import(ctx, tx)
		if err != nil || !resp.GetCreated() {
			return err
		}
		channel.ImportPins(tx, state)
		return createOnce(ctx, tx, state[0])
	})
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok {
		return &ingestv1.ImportChannelResponse{Rejection: rejected.Error()}, nil
	}
	return resp, historyError(err)
}

// convertedTag marks the events that were converted from another system's export (ADR 94).
const convertedTag = "imported_from"

type rememberChannelArgs struct {
	Community tenant.ID
	Source    string
	Type      int32
	H         string
}

var sqlRememberChannel = stmt.Exec[rememberChannelArgs](`
INSERT INTO ingest.imported_records (community_id, source, type, channel, id, digest) VALUES (@community, @source,
    @type, @h, '', '')
ON CONFLICT DO NOTHING`)

// createOnce records that a converted channel was created. It returns a *txn.RejectedError the second
// time, so that a later export does not bring back a channel that was deleted here.
func createOnce(ctx context.Context, tx *txn.Tx, metadata *nostr.Event) error {
	if metadata.Tags.Count(convertedTag) == 0 {
		return nil
	}
	args := rememberChannelArgs{
		Community: tx.Community, Source: metadata.PubKey.String(),
		Type: int32(importerv1.RecordType_RECORD_TYPE_CHANNEL), H: metadata.DTag(),
	}
	tag, err := sqlRememberChannel(args).Exec(ctx, tx.Conn)
	switch {
	case err != nil:
		return fmt.Errorf("record imported channel: %w", err)
	case tag.RowsAffected() == 0:
		return &txn.RejectedError{Verdict: policy.Restricted("it was deleted here after an earlier import")}
	}
	return nil
}

// maxMembers keeps the events that ImportMembers emits within one bus message.
const maxMembers = 100

// ImportMembers implements ingestv1.ImportServiceServer.
func (s *HistoryServer) ImportMembers(
	ctx context.Context, req *ingestv1.ImportMembersRequest,
) (resp *ingestv1.ImportMembersResponse, err error) {
	keys, err := parseKeys(slices.Concat(req.GetAdmins(), req.GetGuests(), req.GetMembers()))
	if err != nil {
		return nil, err
	}
	_, err = s.Store.Modify(ctx, tenant.ID(req.GetCommunity()), nostr.PubKey{}, func(tx *txn.Tx) error {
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
	return resp, historyError(err)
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

func historyError(err error) error {
	if errors.Is(err, txn.ErrNoCommunity) {
		return fault.Wrap(fault.NotFound, "community not found", err)
	}
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok {
		return fault.Wrap(rejected.Verdict.Reason, rejected.Error(), err)
	}
	return txn.RPCError(err, "reach the database")
}
