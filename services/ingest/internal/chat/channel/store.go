// Package channel implements NIP-29 groups: their commands, their relay-signed state events and
// their background jobs. It also implements direct message conversations.
//
// A function that takes a txn.Tx requires the community lock. Channels work without a relay key;
// their state is signed once a key is configured.
package channel

import (
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// Store provides the channel commands and background jobs. It is safe for concurrent use.
type Store struct {
	db    *events.Store
	quota Quota
}

// New returns a Store that writes through db. Lowering quota does not affect existing channels.
func New(db *events.Store, quota Quota) *Store { return &Store{db: db, quota: quota} }

// Register adds the channel commands to r.
func (s *Store) Register(r *command.Registry) {
	r.Register(s.createHandler())
	r.Register(editHandler(r))
	r.Register(deleteHandler)
	r.Register(putUserHandler)
	r.Register(removeUserHandler)
	r.Register(joinHandler)
	r.Register(leaveHandler)
	r.Register(createInviteHandler)
	r.Register(deleteEventHandler)
	r.Register(pinsHandler)
	r.Register(pinHandler(nostr.KindPinMessage, audit.EventPinned, pinMessage))
	r.Register(pinHandler(nostr.KindUnpinMessage, audit.EventUnpinned, unpinMessage))
	r.OnVanish(removeAgentsOnVanish)
}
