// Package membership manages access to a community: members and their roles (NIP-43), invites and
// agents (NIP-OA). It provides the commands and the APIs for them.
//
// Unless noted otherwise, a function that takes a txn.Tx requires the community lock.
package membership

import (
	"context"

	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Store provides the membership operations. It is safe for concurrent use.
type Store struct {
	// OnLeaseDue, if set before first use, is called by ExpireAttestations while a lease waits to be
	// renewed or ended. It must not block.
	OnLeaseDue func()
	// OnOwnerInvite, if set before first use, is called under the community lock before an invite makes tx.Actor
	// an owner.
	OnOwnerInvite func(context.Context, *txn.Tx) error

	db         *events.Store
	joinPolicy *JoinPolicy
}

// New returns a Store that writes through db. If joinPolicy is not nil, users must accept it before
// they can claim an invite.
func New(db *events.Store, joinPolicy *JoinPolicy) *Store {
	return &Store{db: db, joinPolicy: joinPolicy}
}

// Register adds the membership commands to r.
func (s *Store) Register(r *command.Registry) {
	r.Register(addMemberHandler)
	r.Register(removeMemberHandler)
	r.Register(changeRoleHandler)
	r.Register(s.joinHandler())
	r.Register(leaveHandler)
}
