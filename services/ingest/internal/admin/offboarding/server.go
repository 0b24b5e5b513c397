package offboarding

import (
	"context"
	"errors"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var (
	errOwner = fault.New(fault.Restricted,
		"only the relay's operator can offboard an owner, with: apiary community offboard HOST PUBKEY").
		WithCode(errcode.OperatorRequired)

	// errDryRun rolls a transaction back. A dry run does the real work, so that its result cannot differ.
	errDryRun = errors.New("dry run")
)

// Server serves the operations of offboarding. It is safe for concurrent use. All fields are required.
type Server struct {
	DB          *events.Store
	Accounts    *account.Store
	Communities *communities.Store
}

// Handle registers the operations.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.Offboard, s.offboard)
	m.Handle(api.OffboardMember, s.offboardMember)
	m.Handle(api.ReinstateMember, s.reinstateMember)
	m.Handle(api.SetOperatorKey, s.setOperatorKey)
	m.Handle(api.ListOwnerlessChannels, s.listOwnerless)
	m.Handle(api.AppointChannelOwner, s.appointOwner)
	m.Handle(api.DeleteOwnerlessChannel, s.deleteOwnerless)
}

func (s *Server) offboard(
	ctx context.Context, c httpapi.Caller, in api.OffboardRequest,
) (out api.Offboarding, err error) {
	exemption := stepup.None
	if in.DryRun {
		exemption = stepup.Read
	}
	_, err = membership.AsModerator(ctx, s.DB, c.Community, c.PubKey, exemption, func(tx *txn.Tx) (err error) {
		for _, key := range in.PubKeys {
			if err := authorize(ctx, tx, key, exemption); err != nil {
				return err
			}
		}
		out, err = offboardAll(ctx, tx, in, moderation.ByModerator)
		return err
	})
	return out, ignoreDryRun(err)
}

// authorize checks that tx.Actor, who is a moderator, may offboard the person who has or had key.
func authorize(ctx context.Context, tx *txn.Tx, key nostr.PubKey, e stepup.Exemption) error {
	key, err := tx.CurrentKey(ctx, key)
	if err != nil {
		return err
	}
	role, err := tx.Rank(ctx, key)
	if err != nil {
		return err
	}
	if role == access.RoleOwner {
		return errOwner
	}
	return moderation.Authorize(ctx, tx, key, e)
}

func (s *Server) offboardMember(
	ctx context.Context, c httpapi.Caller, in api.OffboardMemberRequest,
) (out api.Offboarding, err error) {
	err = s.operate(ctx, c, in.CommunityRef, func(tx *txn.Tx) (err error) {
		out, err = offboardAll(ctx, tx, in.OffboardRequest, moderation.ByOperator)
		return err
	})
	return out, ignoreDryRun(err)
}

// offboardAll returns errDryRun together with the result of a dry run.
func offboardAll(
	ctx context.Context, tx *txn.Tx, in api.OffboardRequest, by moderation.Authority,
) (out api.Offboarding, err error) {
	var people []nostr.PubKey
	for _, key := range in.PubKeys {
		current, err := tx.CurrentKey(ctx, key)
		if err != nil {
			return out, err
		}
		if !slices.Contains(people, current) {
			people = append(people, current)
		}
	}
	if out, err = consequences(ctx, tx.Reader, people); err != nil {
		return out, err
	}
	for _, key := range people {
		if err := Offboard(ctx, tx, key, in.Reason, by); err != nil {
			return out, err
		}
	}
	if !in.DryRun {
		return out, nil
	}
	return out, errDryRun
}

func ignoreDryRun(err error) error {
	if errors.Is(err, errDryRun) {
		return nil
	}
	return err
}

func (s *Server) reinstateMember(
	ctx context.Context, c httpapi.Caller, in api.ReinstateRequest,
) (out api.Reinstatement, err error) {
	err = s.operate(ctx, c, in.CommunityRef, func(tx *txn.Tx) (err error) {
		out, err = s.reinstate(ctx, tx, in.Person)
		return err
	})
	return out, err
}

// operate runs an operator's change under the community lock.
func (s *Server) operate(ctx context.Context, c httpapi.Caller, ref api.CommunityRef, fn func(*txn.Tx) error) error {
	community, err := s.Communities.Resolve(ctx, ref)
	if err != nil {
		return err
	}
	_, err = s.DB.Modify(ctx, community, c.PubKey, fn)
	return err
}
