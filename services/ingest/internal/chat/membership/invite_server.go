package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const maxCodeBytes = 256

// Handle registers the operations on invites and on the join policy.
func (s *Store) Handle(m *httpapi.Mux) {
	m.Handle(api.CreateInvite, s.createInvite)
	m.Handle(api.CreateInviteEvent, s.createInviteEvent)
	m.Handle(api.ListInvites, s.ListInvites)
	m.Handle(api.RevokeInvite, s.RevokeInvite)
	m.Handle(api.RevokeInviteLink, s.revokeInviteLink)
	m.Handle(api.ClaimInvite, s.claimInvite)
	m.Handle(api.CheckInvite, s.checkInvite)
	m.Handle(api.GetJoinPolicy, s.getJoinPolicy)
	m.Handle(api.AcceptJoinPolicy, s.acceptJoinPolicy)
	var p JoinPolicy
	if s.joinPolicy != nil {
		p = *s.joinPolicy
	}
	m.HandleRaw(policyPage("Terms", p.Terms), api.GetTerms, api.GetBuzzTerms)
	m.HandleRaw(policyPage("Privacy", p.Privacy), api.GetPrivacy, api.GetBuzzPrivacy)
}

// buzzError returns an error whose message is its code, as Buzz's clients expect.
func buzzError(reason fault.Reason, code errcode.Code) *fault.Error {
	return fault.New(reason, string(code)).WithCode(code)
}

var errNoJoinPolicy = buzzError(fault.NotFound, errcode.JoinPolicyNotConfigured)

func (s *Store) createInvite(ctx context.Context, c httpapi.Caller, in api.InviteRequest) (api.NewInvite, error) {
	ttl := api.DefaultInviteTTL
	if in.TTLSeconds != nil {
		ttl = time.Duration(*in.TTLSeconds) * time.Second
	}
	uses := 0
	if in.MaxUses != nil {
		uses = int(*in.MaxUses)
	}
	role := cmp.Or(policy.Role(in.Role), policy.RoleMember)
	invite, err := s.MintInvite(ctx, c.Community, c.PubKey, role, ttl, uses, in.Channels...)
	if errors.Is(err, ErrNotModerator) { // the text is that of Buzz
		err = fault.New(fault.Restricted, "only relay owners and admins can create invites").WithCode(ErrNotModerator.Code)
	}
	return api.NewInvite{
		Code: invite.Code, ExpiresAt: invite.ExpiresAt.Unix(), MaxUses: in.MaxUses, UsesRemaining: in.MaxUses,
		ID: inviteID(policy.HashInviteCode(invite.Code)), URL: c.BaseURL() + "/invite/" + url.PathEscape(invite.Code),
	}, err
}

func (s *Store) createInviteEvent(ctx context.Context, c httpapi.Caller, _ api.Empty) (api.RawEvent, error) {
	invite, err := s.MintInvite(ctx, c.Community, c.PubKey, policy.RoleMember, api.DefaultInviteTTL, 0)
	switch {
	case err != nil:
		return nil, err
	case invite.Event == nil:
		return nil, fault.New(fault.Unsupported, "the relay has no key")
	}
	return invite.Event.AppendJSON(nil), nil
}

func (s *Store) claimInvite(ctx context.Context, c httpapi.Caller, in api.Claim) (api.Claimed, error) {
	out := api.Claimed{Status: "joined", CommunityID: c.CommunityUUID, Host: c.Host}
	if len(in.Code) > maxCodeBytes {
		return out, buzzError(fault.Restricted, errcode.InviteInvalid)
	}
	role, err := s.ClaimInvite(ctx,
		Claim{Community: c.Community, PubKey: c.PubKey, Code: in.Code, Receipt: in.Receipt})
	out.Role = string(role)
	if errors.Is(err, ErrAlreadyMember) {
		out.Status = "already_member"
		return out, nil
	}
	return out, claimFault(err)
}

func (s *Store) checkInvite(ctx context.Context, c httpapi.Caller, in api.InviteCode) (api.Empty, error) {
	var nobody nostr.PubKey
	err := s.db.Precheck(ctx, c.Community, nobody, func(r txn.Reader) error {
		_, err := s.checkClaim(ctx, r, in.Code, "")
		return err
	})
	if errors.Is(err, ErrPolicyRequired) { // the last of the checks
		err = nil
	}
	return api.Empty{}, claimFault(err)
}

// claimFault converts an error of checkClaim for the client.
func claimFault(err error) error {
	switch {
	case errors.Is(err, ErrInviteInvalid):
		return buzzError(fault.Restricted, errcode.InviteInvalid)
	case errors.Is(err, ErrInviteExpired):
		return buzzError(fault.Restricted, errcode.InviteExpired)
	case errors.Is(err, ErrInviteUsedUp):
		return buzzError(fault.Restricted, errcode.InviteExhausted)
	case errors.Is(err, ErrPolicyRequired):
		return buzzError(fault.Restricted, errcode.JoinPolicyRequired)
	case errors.Is(err, ErrBanned):
		return policy.Banned.Fault(err)
	}
	return err
}

func (s *Store) getJoinPolicy(context.Context, httpapi.Caller, api.Empty) (out api.JoinPolicyResponse, err error) {
	if p := s.joinPolicy; p != nil {
		out.Policy = &api.JoinPolicy{Terms: p.Terms, Privacy: p.Privacy, RequiresAge: p.Age, Version: p.Version()}
	}
	return out, nil
}

// acceptJoinPolicy does not validate the code, as in Buzz.
func (s *Store) acceptJoinPolicy(
	_ context.Context, c httpapi.Caller, in api.PolicyAcceptance,
) (out api.PolicyReceipt, err error) {
	switch {
	case s.joinPolicy == nil:
		return out, errNoJoinPolicy
	case in.Code == "" || len(in.Code) > maxCodeBytes:
		return out, fault.New(fault.Invalid, fmt.Sprintf("code must have 1 to %d bytes", maxCodeBytes))
	}
	receipt, problem := s.joinPolicy.Accept(c.Community, in.Code, in.Version, in.AgeConfirmed)
	if problem != "" {
		return out, &httpapi.DetailedError{
			Cause: buzzError(fault.Invalid, errcode.JoinPolicyNotAccepted), Details: api.ErrorDetails{Reason: problem},
		}
	}
	return api.PolicyReceipt{Receipt: receipt}, nil
}

// policyPage serves unrendered Markdown as an HTML page.
func policyPage(title, text string) httpapi.RawHandler {
	page := fmt.Sprintf(`<!doctype html>
<meta charset="utf-8">
<title>%s</title>
<pre style="white-space: pre-wrap">%s</pre>
`, title, html.EscapeString(text))
	return func(w http.ResponseWriter, _ *http.Request) error {
		if text == "" {
			return errNoJoinPolicy
		}
		h := w.Header()
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
		h.Set("Cache-Control", "no-cache")
		_, _ = io.WriteString(w, page) // fails only if the client has disconnected
		return nil
	}
}
