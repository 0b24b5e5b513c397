// Package curation implements the commands that pin and delete a channel's messages (NIP-29).
//
// Unless noted otherwise, a function that takes a txn.Tx requires the community lock.
package curation

import "github.com/apiary-relay/apiary/services/ingest/internal/command"

// Register adds the commands to r.
func Register(r *command.Registry) {
	command.Register(r, deleteEventHandler)
	command.Register(r, pinsHandler)
}
