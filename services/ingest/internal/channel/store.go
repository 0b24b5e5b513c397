// Package channel implements NIP-29 groups and direct-message conversations: their commands, their
// relay-signed state events and their background jobs.
//
// A function that takes a txn.Tx requires the community lock. Channels work without a relay key;
// their state is signed once a key is configured.
package channel

import (
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/events"
)

// Config limits the creation of channels. Lowering a quota does not affect existing ones.
type Config struct {
	Channels, Conversations Quota
}

// Store provides the channel commands and background jobs. It is safe for concurrent use.
type Store struct {
	db  *events.Store
	cfg Config
}

// New returns a Store that writes through db.
func New(db *events.Store, cfg Config) *Store { return &Store{db: db, cfg: cfg} }

// Register adds the channel and conversation commands to r.
func (s *Store) Register(r *command.Registry) {
	command.Register(r, s.createHandler())
	command.Register(r, editHandler)
	command.Register(r, deleteHandler)
	command.Register(r, deleteEventHandler)
	command.Register(r, putUserHandler)
	command.Register(r, removeUserHandler)
	command.Register(r, joinHandler)
	command.Register(r, leaveHandler)
	command.Register(r, createInviteHandler)
	command.Register(r, s.openConversationHandler())
	command.Register(r, s.addToConversationHandler())
	command.Register(r, hideConversationHandler)
	r.OnVanish(clearHidden)
	r.OnVanish(removeAgentsOnVanish)
}
