// Package workflows implements the commands that save a workflow, trigger it and decide its
// approvals. Each command takes effect in its own transaction. The workflow service then receives
// the event from the commit log and continues the run.
package workflows

import (
	"context"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// rules serializes a community's workflow commands, which keeps its ID checks and quotas exact.
var rules = policy.CommandRules{Scope: ":workflow", NeedsKey: true}

// Register adds the workflow commands to r. keys encrypts the signing keys that they create.
func Register(r *command.Registry, keys *escrow.Keyring) {
	saving := saveHandler
	saving.Execute = func(ctx context.Context, tx *txn.Tx, s save) (policy.Verdict, error) {
		s.keys = keys
		return saveForOwner(ctx, tx, s)
	}
	r.Register(saving)
	r.Register(triggerHandler)
	r.Register(decideHandler(r, nostr.KindGrantApproval, api.StatusGranted, audit.ApprovalGranted))
	r.Register(decideHandler(r, nostr.KindDenyApproval, api.StatusDenied, audit.ApprovalDenied))
	r.OnVanish(forgetForwarder)
}

// parseID accepts only the canonical form, so that one workflow cannot have two addresses.
func parseID(text string) (uuid.UUID, policy.Verdict) {
	id, err := uuid.Parse(text)
	if err != nil || id.String() != text {
		return id, policy.Invalid("the d tag must be a workflow ID (a lowercase UUID)")
	}
	return id, policy.Verdict{}
}
