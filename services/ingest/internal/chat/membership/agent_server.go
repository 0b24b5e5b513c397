package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Attester records attestations. *Store implements it.
type Attester interface {
	Attest(ctx context.Context, a Attestation, maxAgents int) (uint64, error)
}

// AgentServer implements ingestv1.AgentServiceServer. It is safe for concurrent use.
type AgentServer struct {
	ingestv1.UnimplementedAgentServiceServer
	Store Attester
	// MaxAgents is the maximum number of agents per owner in a community.
	MaxAgents int
}

// Attest records an agent's owner. The gateway has already verified both signatures.
func (s *AgentServer) Attest(ctx context.Context, req *ingestv1.AttestRequest) (*ingestv1.AttestResponse, error) {
	agent, err := nostrpb.Fixed[nostr.PubKey](req.GetAgent(), "agent")
	if err != nil {
		return nil, err
	}
	owner, err := nostrpb.Fixed[nostr.PubKey](req.GetOwner(), "owner")
	if err != nil {
		return nil, err
	}
	if owner == agent {
		return nil, fault.New(fault.Invalid, "owner and agent must be different keys")
	}
	a := Attestation{
		Community: tenant.ID(req.GetCommunity()), Agent: agent, Owner: owner,
		Provisional: req.GetProvisional(),
	}
	if until := req.GetUntil(); until != nil {
		if err := until.CheckValid(); err != nil {
			return nil, fault.Wrap(fault.Invalid, "until is not a valid timestamp", err)
		}
		a.Until = until.AsTime()
	}
	version, err := s.Store.Attest(ctx, a, s.MaxAgents)
	if err != nil {
		return nil, s.rpcError(err)
	}
	return &ingestv1.AttestResponse{AclVersion: version}, nil
}

// rpcError converts a store error to a client-facing fault. An agent whose owner is not a member
// gets the same response as any non-member.
func (s *AgentServer) rpcError(err error) error {
	switch {
	case errors.Is(err, ErrBanned):
		return policy.Banned.Fault(err)
	case errors.Is(err, txn.ErrNoCommunity), errors.Is(err, ErrNotMember):
		return policy.NotMember.Fault(err)
	case errors.Is(err, ErrGuestOwner):
		return fault.Wrap(fault.Restricted, "a guest cannot own agents", err).WithCode(errcode.NotForGuests)
	case errors.Is(err, ErrOtherOwner):
		return fault.Wrap(fault.Restricted, "this agent has another owner", err)
	case errors.Is(err, ErrRevokedAgent):
		return fault.Wrap(fault.Restricted, "the owner has revoked this agent", err)
	case errors.Is(err, ErrPersonAgent):
		return fault.Wrap(fault.Restricted, "a key that is linked to a company account cannot be an agent", err)
	case errors.Is(err, ErrNestedAgent):
		return fault.Wrap(fault.Restricted, "an agent cannot own agents", err)
	case errors.Is(err, ErrTooManyAgents):
		return fault.Wrap(fault.Restricted, fmt.Sprintf("one owner can have at most %d agents", s.MaxAgents), err).
			WithCode(errcode.QuotaReached)
	}
	return txn.RPCError(err, "attest agents")
}
