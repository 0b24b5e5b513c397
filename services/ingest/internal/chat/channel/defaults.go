package channel

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/declared"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// The setting default_channels is the only store of the default channels. The tag auto_join shows it in kind 39000,
// and changes it in kind 9002.

// isDefault is true if the setting names the row of ingest.channels.
const isDefault = `(SELECT channels.h = ANY (c.default_channels) FROM ingest.communities c
        WHERE c.id = channels.community_id)`

var sqlDefaults = stmt.Query1[tenant.ID, []string](`SELECT default_channels FROM ingest.communities WHERE id = $1`)

// sqlDefaultChannels returns no channels for an agent, which reads only where someone brings it.
var sqlDefaultChannels = stmt.Query2[tenant.ID, nostr.PubKey, []string](`
SELECT CASE WHEN EXISTS (SELECT FROM ingest.agents a WHERE a.community_id = $1 AND a.pubkey = $2) THEN '{}'
    ELSE c.default_channels END
FROM ingest.communities c WHERE c.id = $1`)

// canBeDefault reports whether any member could join ch, so that joining it by default grants nothing.
func (ch *Channel) canBeDefault() bool {
	return ch.Exists && !ch.Private && !ch.Closed && !ch.Archived && ch.Type != System
}

// PrepareDefaults must precede a change of the setting to ids. It returns a fault unless all of the channels can be
// default channels, and emits the metadata of those that gain or lose auto_join.
func PrepareDefaults(ctx context.Context, tx *txn.Tx, ids []string) error {
	before, err := sqlDefaults(tx.Community).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read default channels: %w", err)
	}
	for _, h := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(before, ids)))) {
		ch, err := Load(ctx, tx, h, nostr.PubKey{})
		switch wanted := slices.Contains(ids, h); {
		case err != nil:
			return err
		case wanted && !ch.canBeDefault():
			return fault.New(fault.Invalid,
				fmt.Sprintf("default_channels takes the IDs of channels that any member can join, and %s is not one", h)).
				WithCode(errcode.DefaultChannelInvalid)
		case wanted == ch.Default || !ch.canBeDefault():
			continue
		}
		ch.Default = !ch.Default
		if err := emitSnapshot(ctx, tx, ch, metadataPart); err != nil {
			return err
		}
	}
	return nil
}

// planDefaults authorizes an edit that sets auto_join, and returns the new value of the setting. ch has the edit's
// settings. The value omits the channels that nobody joins any longer, which the setting would refuse.
func planDefaults(ctx context.Context, tx *txn.Tx, ch *Channel) (ids []string, v policy.Verdict, err error) {
	switch {
	case !ch.actor.Role.Moderates():
		return nil, policy.Restricted("only the community's owners and admins can choose its default channels").
			WithCode(errcode.ModeratorRequired), nil
	case ch.Default && !ch.canBeDefault():
		return nil, policy.Invalid("only a channel that any member can join can be a default channel").
			WithCode(errcode.DefaultChannelInvalid), nil
	}
	if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
		return nil, v, err
	}
	if err := declared.Check(ctx, tx, "default_channels"); err != nil {
		if refusal, ok := errors.AsType[*fault.Error](err); ok {
			return nil, policy.Restricted(refusal.Message).WithCode(refusal.Code), nil
		}
		return nil, v, err
	}
	if ids, err = DefaultsWith(ctx, tx, ch.H, ch.Default); err != nil {
		return nil, v, err
	}
	if len(ids) > api.MaxDefaultChannels {
		return nil, policy.Invalid(fmt.Sprintf("a community can have at most %d default channels", api.MaxDefaultChannels)).
			WithCode(errcode.LimitReached), nil
	}
	return ids, v, nil
}

// DefaultsWith returns the setting with or without channel h. It drops the other channels that can no longer be
// default channels.
func DefaultsWith(ctx context.Context, tx *txn.Tx, h string, wanted bool) ([]string, error) {
	before, err := sqlDefaults(tx.Community).One(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("read default channels: %w", err)
	}
	ids := []string{}
	for _, id := range before {
		other, err := Read(ctx, tx.Reader, id)
		if err != nil {
			return nil, err
		}
		if id == h && wanted || id != h && other.canBeDefault() {
			ids = append(ids, id)
		}
	}
	if wanted && !slices.Contains(ids, h) {
		ids = append(ids, h)
	}
	return ids, nil
}

// JoinDefaults adds a new member of the community to its default channels, except those that have since been
// deleted, archived, closed or made private. It tells only the member, because a notice for every newcomer
// would fill the channels. Their member lists follow within seconds.
func JoinDefaults(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	var ids []string
	if err := sqlDefaultChannels(tx.Community, key).Scan(ctx, tx.Conn, &ids); err != nil {
		return fmt.Errorf("read default channels: %w", err)
	}
	for _, h := range ids {
		ch, err := Load(ctx, tx, h, key)
		if err != nil {
			return err
		}
		if !ch.canBeDefault() || ch.TargetRole != "" {
			continue
		}
		if _, err := Add(ctx, tx, ch, "default", Member{Key: key, Role: ch.JoinRole()}); err != nil {
			return err
		}
		notify(tx, ch, nostr.KindMemberAdded, key)
	}
	return nil
}
