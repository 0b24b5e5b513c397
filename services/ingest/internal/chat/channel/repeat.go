package channel

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// The functions in this file repeat acts that a restored database has lost. They authorize nobody, and require the
// community lock.

// RepeatRestriction makes channel h private, restricted, closed or archived.
func RepeatRestriction(ctx context.Context, tx *txn.Tx, h, flag string) error {
	ch, err := Load(ctx, tx, h, tx.Actor)
	if err != nil || !ch.Exists || ch.Deleted {
		return err
	}
	before := *ch
	object := audit.Channel(h).With(flag, "true")
	switch flag {
	case visibilityPrivate:
		ch.Private = true
		object = audit.Channel(h).With("visibility", flag)
	case "restricted":
		ch.Restricted = true
	case "closed":
		ch.Closed = true
	case "announcement":
		ch.Announcement = true
		object = audit.Channel(h).With("join_role", string(RoleGuest))
	case "archived":
		ch.Archived = true
	default:
		return fmt.Errorf("a channel cannot be %q", flag)
	}
	tx.Audit(audit.ChannelUpdated, object.With("cause", "restore"))
	if err := saveChanges(ctx, tx, &before, ch); err != nil {
		return err
	}
	return emitSnapshot(ctx, tx, ch, allParts)
}

// RepeatDeletion moves channel h to the trash.
func RepeatDeletion(ctx context.Context, tx *txn.Tx, h string) error {
	ch, err := Load(ctx, tx, h, tx.Actor)
	if err != nil || !ch.Exists || ch.Deleted {
		return err
	}
	tx.Audit(audit.ChannelDeleted, audit.Channel(h).With("cause", "restore"))
	return destroy(ctx, tx, ch)
}

// RepeatDemotion gives a member of channel h a role, if that is lower.
func RepeatDemotion(ctx context.Context, tx *txn.Tx, h string, key nostr.PubKey, role Role) error {
	ch, err := Load(ctx, tx, h, key)
	if err != nil || role == "" || !slices.Contains(roleOrder, role) || !ch.TargetRole.outranks(role) {
		return err
	}
	if err := Set(ctx, tx, ch, "restore", Member{Key: key, Role: role}); err != nil {
		return err
	}
	return emitSnapshot(ctx, tx, ch, allParts)
}
