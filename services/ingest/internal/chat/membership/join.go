package membership

import (
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Responses to join requests (NIP-43).
var (
	Welcome            = policy.Verdict{Reason: fault.Accepted, Message: "info: welcome to this relay"}
	AlreadyMember      = policy.Verdict{Reason: fault.Duplicate, Message: "you are already a member of this relay"}
	noInviteNeeded     = policy.Verdict{Reason: fault.Duplicate, Message: "you already have access to this relay"}
	InviteInvalid      = policy.Restricted("that is an invalid invite code")
	InviteExpired      = policy.Restricted("that invite code is expired")
	InviteUsedUp       = policy.Restricted("that invite code has been used up")
	JoinPolicyRequired = policy.Restricted("join_policy_required")
)

// Join is the payload of kind 28934, which claims an invite.
type Join struct {
	// Code is the invite code.
	Code string
	// Receipt is the result of JoinPolicy.Accept, if any.
	Receipt string
}

func (s *Store) joinHandler() command.Handler[*Join] {
	return command.Handler[*Join]{
		Kind: nostr.KindRelayJoinRequest,
		// The second half of the budget is for the channels that the invite names.
		Rules: policy.CommandRules{NeedsKey: true, AllowNonMembers: true, EmitBytes: 2 * policy.MemberEmitBytes},
		Parse: parseJoin,
		Execute: func(ctx context.Context, tx *txn.Tx, j *Join) (policy.Verdict, error) {
			_, err := s.claim(ctx, tx, j.Code, j.Receipt)
			if j.Code == "" && errors.Is(err, ErrInviteInvalid) && !tx.CommunityState().Closed {
				return noInviteNeeded, nil // a membership would survive the closing of the community
			}
			return joinVerdict(err)
		},
		Replay: replayJoin,
		Action: audit.InviteClaimed,
		Object: func(_ *txn.Tx, j *Join) audit.Object { return inviteObject(j.Code) },
	}
}

func parseJoin(ve *policy.ValidatedEvent) (*Join, policy.Verdict) {
	claim, _ := ve.Event.Tags.First("claim")
	receipt, _ := ve.Event.Tags.First("policy_receipt")
	return &Join{claim, receipt}, policy.Verdict{}
}

// joinVerdict converts the result of a claim to a verdict. It passes database errors through.
func joinVerdict(err error) (policy.Verdict, error) {
	switch {
	case errors.Is(err, ErrInviteInvalid):
		return InviteInvalid, nil
	case errors.Is(err, ErrInviteExpired):
		return InviteExpired, nil
	case errors.Is(err, ErrInviteUsedUp):
		return InviteUsedUp, nil
	case errors.Is(err, ErrPolicyRequired):
		return JoinPolicyRequired, nil
	case errors.Is(err, ErrAlreadyMember):
		return AlreadyMember, nil
	case errors.Is(err, ErrBanned):
		return policy.Banned, nil
	}
	return Welcome, err
}

// replayJoin responds according to the author's current membership. Gateways treat any OK true as
// proof of membership, so a removed member's replay must fail.
func replayJoin(ctx context.Context, tx *txn.Tx, _ *Join) (policy.Verdict, error) {
	if role, err := tx.ActiveRole(ctx, tx.Actor); err != nil || role == "" {
		return policy.NotMember, err
	}
	return AlreadyMember, nil
}
