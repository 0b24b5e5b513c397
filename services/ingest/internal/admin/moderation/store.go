// Package moderation implements bans, timeouts, report resolution (NIP-56) and the NIP-86
// management calls.
//
// A function that takes a txn.Tx requires the community lock. Moderation works without a
// relay key, but removed members are then not announced.
package moderation

import (
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// Store provides the moderation operations. It is safe for concurrent use.
type Store struct{ db *events.Store }

// New returns a Store that writes through db.
func New(db *events.Store) *Store { return &Store{db: db} }

// Register adds the moderation commands to r.
func Register(r *command.Registry) {
	r.Register(banHandler)
	r.Register(unbanHandler)
	r.Register(timeoutHandler)
	r.Register(untimeoutHandler)
	r.Register(resolveReportHandler)
	r.Register(revokeAgentHandler)
	r.RevokeAgents = revokeAgents
}
