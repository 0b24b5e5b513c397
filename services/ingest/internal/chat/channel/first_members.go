package channel

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// parseFirstMembers returns the distinct users other than its author that the p tags of kind 9007 name.
func parseFirstMembers(ve *policy.ValidatedEvent) ([]PutUser, policy.Verdict) {
	if ve.Event.Tags.Count("p") > maxPutUsers {
		return nil, policy.Invalid(fmt.Sprintf("too many p tags (maximum %d)", maxPutUsers))
	}
	var list []PutUser
	for tag := range ve.Event.Tags.All("p") {
		key, err := nostr.ParsePubKey(tag.Value())
		put := PutUser{Target: key}
		switch {
		case err != nil:
			return nil, command.InvalidTarget
		case slices.ContainsFunc(tag[2:], func(role string) bool { return role != "" }):
			return nil, policy.Invalid("a first member cannot have a role; set it afterward with kind 9000")
		case key != ve.Actor() && !slices.Contains(list, put):
			list = append(list, put)
		}
	}
	return list, policy.Verdict{}
}

// addFirstMembers adds list to the channel that tx has just created, exactly as kind 9000 would. The channel is
// already written, so a rejection is a *txn.RejectedError, which rolls it back.
func addFirstMembers(ctx context.Context, tx *txn.Tx, list []PutUser) error {
	if len(list) == 0 {
		return nil
	}
	v, err := putUsers(ctx, tx, list)
	switch {
	case errors.Is(err, stepup.ErrRequired): // the registry would make it a verdict, and keep the channel
		v = policy.Restricted(stepup.ErrRequired.Message).WithCode(stepup.ErrRequired.Code)
	case err != nil:
		return err
	}
	if !v.Accepted() {
		return &txn.RejectedError{Verdict: v}
	}
	tx.Audit(audit.ChannelMemberSet, list[len(list)-1].object(tx))
	return nil
}
