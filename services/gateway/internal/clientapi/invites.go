package clientapi

import (
	"context"
	"encoding/hex"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

// maxInviteBody is the maximum body of the invite endpoints in bytes.
const maxInviteBody = 4 << 10

// MintInvite creates an invite code. It takes {"ttl_secs"?, "max_uses"?, "role"?} and returns
// {"code", "expires_at", "max_uses", "uses_remaining", "url"}. expires_at is in Unix seconds, and
// the counts are null for an unlimited invite.
func (a *API) MintInvite(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(maxInviteBody), func(ctx context.Context, req request) (any, error) {
		var params struct {
			TTL     *int64  `json:"ttl_secs"`
			MaxUses *uint32 `json:"max_uses"`
			Role    string  `json:"role"`
		}
		if err := httpapi.DecodeJSON(req.Body, &params); err != nil {
			return nil, err
		}
		in := &ingestv1.MintInviteRequest{Community: req.community.ID, Actor: req.PubKey[:], Role: params.Role}
		if params.TTL != nil {
			in.Ttl = &durationpb.Duration{Seconds: *params.TTL}
		}
		if params.MaxUses != nil {
			if *params.MaxUses == 0 {
				return nil, fault.New(fault.Invalid, "max_uses must be at least 1")
			}
			in.MaxUses = *params.MaxUses
		}
		if !req.client.AllowInviteAttempt(req.PubKey, time.Now()) {
			return nil, ratelimit.ErrInviteAttempts
		}
		invite, err := a.Invites.MintInvite(ctx, in)
		if err != nil {
			return nil, err
		}
		return struct {
			Code          string  `json:"code"`
			ExpiresAt     int64   `json:"expires_at"`
			MaxUses       *uint32 `json:"max_uses"`
			UsesRemaining *uint32 `json:"uses_remaining"`
			URL           string  `json:"url"`
		}{
			invite.GetCode(), invite.GetExpiresAt().AsTime().Truncate(time.Second).Unix(), params.MaxUses, params.MaxUses,
			req.origin().String() + "/invite/" + url.PathEscape(invite.GetCode()),
		}, nil
	})
}

// ListInvites returns {"invites": [{"id", "role", "created_by", "expires_at", "uses", "max_uses"}]}
// for the invites that can still be claimed. max_uses is omitted for an unlimited invite.
func (a *API) ListInvites(w http.ResponseWriter, r *http.Request) {
	type invite struct {
		ID        string `json:"id"`
		Role      string `json:"role"`
		CreatedBy string `json:"created_by"`
		ExpiresAt int64  `json:"expires_at"`
		Uses      uint32 `json:"uses"`
		MaxUses   uint32 `json:"max_uses,omitempty"`
	}
	a.serve(w, r, a.members(0), func(ctx context.Context, req request) (any, error) {
		resp, err := a.Invites.ListInvites(ctx,
			&ingestv1.ListInvitesRequest{Community: req.community.ID, Actor: req.PubKey[:]})
		invites := []invite{}
		for _, i := range resp.GetInvites() {
			invites = append(invites, invite{
				ID: i.GetId(), Role: i.GetRole(), CreatedBy: hex.EncodeToString(i.GetCreatedBy()),
				ExpiresAt: i.GetExpiresAt().GetSeconds(), Uses: i.GetUses(), MaxUses: i.GetMaxUses(),
			})
		}
		return map[string]any{"invites": invites}, err
	})
}

// RevokeInvite deletes the invite with the ID in the path and returns {}.
func (a *API) RevokeInvite(w http.ResponseWriter, r *http.Request) {
	a.serve(w, r, a.members(0), func(ctx context.Context, req request) (any, error) {
		_, err := a.Invites.RevokeInvite(ctx, &ingestv1.RevokeInviteRequest{
			Community: req.community.ID, Actor: req.PubKey[:], Id: strings.ToValidUTF8(r.PathValue("id"), "?"),
		})
		return struct{}{}, err
	})
}

// ClaimInvite redeems an invite code for the signing key, which need not be a member. It takes
// {"code", "policy_receipt"?} and returns {"status", "community_id", "host", "role"}. The status is
// "joined" or "already_member".
func (a *API) ClaimInvite(w http.ResponseWriter, r *http.Request) {
	rateLimit := func(_ context.Context, req request) error { return req.client.CheckJoin(req.PubKey, time.Now()) }
	a.serve(w, r, a.policy(maxInviteBody, rateLimit), func(ctx context.Context, req request) (any, error) {
		var claim struct {
			Code    string `json:"code"`
			Receipt string `json:"policy_receipt"`
		}
		if err := httpapi.DecodeJSON(req.Body, &claim); err != nil {
			return nil, err
		}
		resp, err := a.Invites.ClaimInvite(ctx, &ingestv1.ClaimInviteRequest{
			Community: req.community.ID, Pubkey: req.PubKey[:], Code: claim.Code, PolicyReceipt: claim.Receipt,
		})
		if err != nil {
			return nil, err
		}
		status := "joined"
		switch resp.GetOutcome() {
		case ingestv1.ClaimOutcome_CLAIM_OUTCOME_JOINED:
		case ingestv1.ClaimOutcome_CLAIM_OUTCOME_ALREADY_MEMBER:
			status = "already_member"
		case ingestv1.ClaimOutcome_CLAIM_OUTCOME_EXPIRED:
			return nil, fault.New(fault.Restricted, "invite_expired")
		case ingestv1.ClaimOutcome_CLAIM_OUTCOME_USED_UP:
			return nil, fault.New(fault.Restricted, "invite_exhausted")
		case ingestv1.ClaimOutcome_CLAIM_OUTCOME_POLICY_REQUIRED:
			return nil, fault.New(fault.Restricted, "join_policy_required")
		default:
			return nil, fault.New(fault.Restricted, "invite_invalid")
		}
		return struct {
			Status      string `json:"status"`
			CommunityID string `json:"community_id"`
			Host        string `json:"host"`
			Role        string `json:"role"`
		}{status, req.community.UUID, req.origin().Host, resp.GetRole()}, nil
	})
}
