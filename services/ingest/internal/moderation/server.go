package moderation

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/tokens"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	maxNameBytes        = 256
	maxDescriptionBytes = 4096
	maxIconBytes        = 2048
	maxPowBits          = 64
	maxTokenTTL         = time.Hour
)

// Server implements ingestv1.ModerationServiceServer. It is safe for concurrent use.
type Server struct {
	ingestv1.UnimplementedModerationServiceServer
	Store *Store
	// Now is the clock used to validate token expirations.
	Now func() time.Time
}

// Moderate applies one NIP-86 change.
func (s *Server) Moderate(ctx context.Context, req *ingestv1.ModerateRequest) (*ingestv1.ModerateResponse, error) {
	actor, err := nostrpb.Fixed[nostr.PubKey](req.GetActor(), "actor")
	if err != nil {
		return nil, err
	}
	if err := checkText(req.GetReason(), "reason", maxReasonBytes); err != nil {
		return nil, err
	}
	change, err := parseChange(req)
	if err != nil {
		return nil, err
	}
	caller := Request{Community: req.GetCommunity(), Actor: actor, Reason: req.GetReason()}
	result, err := s.Store.Moderate(ctx, caller, change)
	if err != nil {
		return nil, rpcError(err)
	}
	resp := &ingestv1.ModerateResponse{AclVersion: result.ACLVersion}
	if result.AdmittedBy != nil {
		resp.AdmittedBy = result.AdmittedBy[:]
	}
	return resp, nil
}

// maxRequestID is the maximum length of ConsumeToken's idempotency key, in bytes.
const maxRequestID = 64

// ConsumeToken marks a NIP-98 token as used.
func (s *Server) ConsumeToken(
	ctx context.Context, req *ingestv1.ConsumeTokenRequest,
) (*ingestv1.ConsumeTokenResponse, error) {
	id, err := nostrpb.Fixed[nostr.ID](req.GetEventId(), "event_id")
	if err != nil {
		return nil, err
	}
	expires := req.GetExpiresAt()
	if !expires.IsValid() || expires.AsTime().After(s.Now().Add(maxTokenTTL)) {
		return nil, fault.New(fault.Invalid, "expires_at must be within an hour")
	}
	if len(req.GetRequestId()) > maxRequestID {
		return nil, fault.New(fault.Invalid, "request_id is too long")
	}
	err = tokens.Consume(ctx, s.Store.db.DB, req.GetCommunity(), id, expires.AsTime(), req.GetRequestId())
	if err != nil {
		return nil, rpcError(err)
	}
	return &ingestv1.ConsumeTokenResponse{}, nil
}

func parseChange(req *ingestv1.ModerateRequest) (Change, error) {
	switch c := req.GetChange().(type) {
	case *ingestv1.ModerateRequest_BanPubkey:
		return parseKeyChange(c.BanPubkey, "ban_pubkey", BanPubKey)
	case *ingestv1.ModerateRequest_UnbanPubkey:
		return parseKeyChange(c.UnbanPubkey, "unban_pubkey", UnbanPubKey)
	case *ingestv1.ModerateRequest_AllowPubkey:
		return parseKeyChange(c.AllowPubkey, "allow_pubkey", AllowPubKey)
	case *ingestv1.ModerateRequest_UnallowPubkey:
		return parseKeyChange(c.UnallowPubkey, "unallow_pubkey", UnallowPubKey)
	case *ingestv1.ModerateRequest_AssignRole:
		return parseKeyChange(c.AssignRole.GetPubkey(), "pubkey", func(key nostr.PubKey) Change {
			return AssignRole(key, policy.Role(c.AssignRole.GetRole()))
		})
	case *ingestv1.ModerateRequest_BanEvent:
		return parseKeyChange(c.BanEvent, "ban_event", BanEvent)
	case *ingestv1.ModerateRequest_AllowEvent:
		return parseKeyChange(c.AllowEvent, "allow_event", AllowEvent)
	case *ingestv1.ModerateRequest_AllowKind:
		return parseKindChange(c.AllowKind, AllowKind)
	case *ingestv1.ModerateRequest_DisallowKind:
		return parseKindChange(c.DisallowKind, DisallowKind)
	case *ingestv1.ModerateRequest_BlockIp:
		return parseNetworkChange(c.BlockIp, BlockNetwork)
	case *ingestv1.ModerateRequest_UnblockIp:
		return parseNetworkChange(c.UnblockIp, UnblockNetwork)
	}
	settings, err := parseSettings(req)
	if err != nil {
		return Change{}, err
	}
	return UpdateSettings(settings), nil
}

func parseSettings(req *ingestv1.ModerateRequest) (settings Settings, err error) {
	switch c := req.GetChange().(type) {
	case *ingestv1.ModerateRequest_Name:
		settings.Name = &c.Name
		err = checkText(c.Name, "name", maxNameBytes)
	case *ingestv1.ModerateRequest_Description:
		settings.About = &c.Description
		err = checkText(c.Description, "description", maxDescriptionBytes)
	case *ingestv1.ModerateRequest_Icon:
		settings.Icon = &c.Icon
		err = checkIcon(c.Icon)
	case *ingestv1.ModerateRequest_MinPow:
		if c.MinPow > maxPowBits {
			return settings, fault.New(fault.Invalid, fmt.Sprintf("min_pow must be at most %d bits", maxPowBits))
		}
		settings.MinPow = new(int16(c.MinPow))
	default:
		return settings, fault.New(fault.Invalid, "change is required")
	}
	return settings, err
}

func parseKeyChange[K ~[32]byte](b []byte, field string, change func(K) Change) (Change, error) {
	k, err := nostrpb.Fixed[K](b, field)
	if err != nil {
		return Change{}, err
	}
	return change(k), nil
}

func parseKindChange(kind uint32, change func(nostr.Kind) Change) (Change, error) {
	if kind > 65535 {
		return Change{}, fault.New(fault.Invalid, "kind must be at most 65535")
	}
	return change(nostr.Kind(kind)), nil
}

func parseNetworkChange(text string, change func(netip.Prefix) Change) (Change, error) {
	network, err := parseNetwork(text)
	if err != nil {
		return Change{}, err
	}
	return change(network), nil
}

// parseNetwork parses an IP address or CIDR prefix into canonical form: masked, with IPv4-mapped
// addresses converted to IPv4. It rejects /0, which would lock out the moderators too.
func parseNetwork(text string) (netip.Prefix, error) {
	malformed := fault.New(fault.Invalid, "ip must be an address or a network in CIDR form")
	network, err := netip.ParsePrefix(text)
	if err != nil {
		addr, err := netip.ParseAddr(text)
		if err != nil || addr.Zone() != "" {
			return netip.Prefix{}, malformed
		}
		network = netip.PrefixFrom(addr, addr.BitLen())
	}
	if addr := network.Addr(); addr.Is4In6() {
		if network.Bits() < 96 {
			return netip.Prefix{}, malformed
		}
		network = netip.PrefixFrom(addr.Unmap(), network.Bits()-96)
	}
	if network.Bits() == 0 {
		return netip.Prefix{}, fault.New(fault.Invalid, "ip must not be a /0 network")
	}
	return network.Masked(), nil
}

func checkText(text, field string, limit int) error {
	if len(text) > limit || strings.ContainsRune(text, 0) || !utf8.ValidString(text) {
		return fault.New(fault.Invalid, fmt.Sprintf("%s must be text of at most %d bytes", field, limit))
	}
	return nil
}

// checkIcon accepts an http or https URL, or "" for no icon.
func checkIcon(icon string) error {
	if err := checkText(icon, "icon", maxIconBytes); err != nil || icon == "" {
		return err
	}
	if u, err := url.Parse(icon); err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Host == "" {
		return fault.New(fault.Invalid, "icon must be an http or https URL")
	}
	return nil
}

// rpcError converts a store error to a client-facing fault.
func rpcError(err error) error {
	var rejected *txn.RejectedError
	switch {
	case errors.As(err, &rejected):
		return fault.Wrap(rejected.Verdict.Reason, rejected.Verdict.Message, err)
	case errors.Is(err, membership.ErrNotModerator):
		return fault.Wrap(fault.Restricted, "only owners and admins may do this", err)
	case errors.Is(err, ErrTooManyNetworks):
		return fault.Wrap(fault.Restricted, fmt.Sprintf("at most %d networks can be blocked", MaxNetworks), err)
	case errors.Is(err, tokens.ErrReplayed):
		return fault.Wrap(fault.Restricted, "token was already used", err)
	case errors.Is(err, txn.ErrNoCommunity):
		return fault.Wrap(fault.NotFound, "no such community", err)
	}
	return txn.RPCError(err, "moderate")
}
