package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	defaultInviteTTL = 72 * time.Hour
	minInviteTTL     = time.Second
	maxInviteTTL     = 30 * 24 * time.Hour
	maxUses          = 10_000
	maxCodeBytes     = 256
)

// InviteServer implements ingestv1.InviteServiceServer. It is safe for concurrent use.
type InviteServer struct {
	ingestv1.UnimplementedInviteServiceServer
	Store *Store
}

// MintInvite creates an invite code.
func (s *InviteServer) MintInvite(
	ctx context.Context, req *ingestv1.MintInviteRequest,
) (*ingestv1.MintInviteResponse, error) {
	actor, err := nostrpb.Fixed[nostr.PubKey](req.GetActor(), "actor")
	if err != nil {
		return nil, err
	}
	ttl := defaultInviteTTL
	if d := req.GetTtl(); d != nil {
		ttl = d.AsDuration()
		if !d.IsValid() || ttl < minInviteTTL || ttl > maxInviteTTL {
			return nil, fault.New(fault.Invalid,
				fmt.Sprintf("invite TTL must be between %d and %d seconds", minInviteTTL/time.Second, maxInviteTTL/time.Second))
		}
	}
	if req.GetMaxUses() > maxUses {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("max_uses must be at most %d", maxUses))
	}
	role := cmp.Or(policy.Role(req.GetRole()), policy.RoleMember)
	if role != policy.RoleMember && role != policy.RoleGuest {
		return nil, fault.New(fault.Invalid, "an invite's role must be member or guest")
	}
	invite, err := s.Store.MintInvite(ctx, req.GetCommunity(), actor, role, ttl, int(req.GetMaxUses()))
	if err != nil {
		return nil, inviteError(err)
	}
	resp := &ingestv1.MintInviteResponse{Code: invite.Code, ExpiresAt: timestamppb.New(invite.ExpiresAt)}
	if invite.Event != nil {
		resp.Event = invite.Event.AppendJSON(nil)
	}
	return resp, nil
}

// ClaimInvite adds a member. An unusable code is reported in the response, not as an error.
func (s *InviteServer) ClaimInvite(
	ctx context.Context, req *ingestv1.ClaimInviteRequest,
) (*ingestv1.ClaimInviteResponse, error) {
	pubkey, err := nostrpb.Fixed[nostr.PubKey](req.GetPubkey(), "pubkey")
	if err != nil {
		return nil, err
	}
	if len(req.GetCode()) > maxCodeBytes {
		return &ingestv1.ClaimInviteResponse{Outcome: ingestv1.ClaimOutcome_CLAIM_OUTCOME_INVALID}, nil
	}
	role, err := s.Store.ClaimInvite(ctx, Claim{
		Community: req.GetCommunity(), PubKey: pubkey, Code: req.GetCode(), Receipt: req.GetPolicyReceipt(),
	})
	resp := &ingestv1.ClaimInviteResponse{Role: string(role)}
	switch {
	case err == nil:
		resp.Outcome = ingestv1.ClaimOutcome_CLAIM_OUTCOME_JOINED
	case errors.Is(err, ErrAlreadyMember):
		resp.Outcome = ingestv1.ClaimOutcome_CLAIM_OUTCOME_ALREADY_MEMBER
	case errors.Is(err, ErrInviteInvalid):
		resp.Outcome = ingestv1.ClaimOutcome_CLAIM_OUTCOME_INVALID
	case errors.Is(err, ErrInviteExpired):
		resp.Outcome = ingestv1.ClaimOutcome_CLAIM_OUTCOME_EXPIRED
	case errors.Is(err, ErrInviteUsedUp):
		resp.Outcome = ingestv1.ClaimOutcome_CLAIM_OUTCOME_USED_UP
	case errors.Is(err, ErrPolicyRequired):
		resp.Outcome = ingestv1.ClaimOutcome_CLAIM_OUTCOME_POLICY_REQUIRED
	default:
		return nil, inviteError(err)
	}
	return resp, nil
}

// GetJoinPolicy returns the join policy, if one is configured.
func (s *InviteServer) GetJoinPolicy(
	context.Context, *ingestv1.GetJoinPolicyRequest,
) (*ingestv1.GetJoinPolicyResponse, error) {
	p := s.Store.joinPolicy
	if p == nil {
		return &ingestv1.GetJoinPolicyResponse{}, nil
	}
	return &ingestv1.GetJoinPolicyResponse{Policy: &ingestv1.JoinPolicy{
		TermsMarkdown: p.Terms, PrivacyMarkdown: p.Privacy, AgeAttestationRequired: p.Age,
		Version: p.Version(),
	}}, nil
}

// AcceptJoinPolicy issues a receipt. It does not validate the code, because unauthenticated callers
// could use that to probe for valid ones.
func (s *InviteServer) AcceptJoinPolicy(
	_ context.Context, req *ingestv1.AcceptJoinPolicyRequest,
) (*ingestv1.AcceptJoinPolicyResponse, error) {
	switch {
	case s.Store.joinPolicy == nil:
		return nil, fault.New(fault.NotFound, "join_policy_not_configured")
	case req.GetCode() == "" || len(req.GetCode()) > maxCodeBytes:
		return nil, fault.New(fault.Invalid, fmt.Sprintf("code must have 1 to %d bytes", maxCodeBytes))
	}
	receipt, problem := s.Store.joinPolicy.Accept(req.GetCommunity(), req.GetCode(), req.GetVersion(),
		req.GetAgeConfirmed())
	if problem != "" {
		return nil, fault.New(fault.Invalid, "join_policy_not_accepted: "+problem)
	}
	return &ingestv1.AcceptJoinPolicyResponse{Receipt: receipt}, nil
}

// inviteError converts a store error to a client-facing fault.
func inviteError(err error) error {
	switch {
	case errors.Is(err, ErrNotModerator):
		return fault.Wrap(fault.Restricted, "only relay owners and admins can manage invites", err)
	case errors.Is(err, ErrTooManyInvites):
		return fault.Wrap(fault.Restricted, fmt.Sprintf("at most %d invites can be open", MaxInvites), err)
	case errors.Is(err, ErrBanned):
		return fault.Wrap(fault.Blocked, policy.Banned.Message, err)
	}
	return txn.RPCError(err, "handle invites")
}
