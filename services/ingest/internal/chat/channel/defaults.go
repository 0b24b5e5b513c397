package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlDefaultChannels returns no channels for an agent, which reads only where someone brings it.
var sqlDefaultChannels = stmt.Query2[tenant.ID, nostr.PubKey, []string](`
SELECT CASE WHEN EXISTS (SELECT FROM ingest.agents a WHERE a.community_id = $1 AND a.pubkey = $2) THEN '{}'
    ELSE c.default_channels END
FROM ingest.communities c WHERE c.id = $1`)

// canBeDefault reports whether any member could join ch, so that joining it by default grants nothing.
func (ch *Channel) canBeDefault() bool {
	return ch.Exists && !ch.Private && !ch.Closed && !ch.Archived
}

// CheckDefaults returns a fault unless all of the channels can be default channels.
func CheckDefaults(ctx context.Context, r txn.Reader, ids []string) error {
	for _, h := range ids {
		ch, err := Read(ctx, r, h)
		if err != nil {
			return err
		}
		if !ch.canBeDefault() {
			return fault.New(fault.Invalid,
				fmt.Sprintf("default_channels takes the IDs of channels that any member can join, and %s is not one", h)).
				WithCode(errcode.DefaultChannelInvalid)
		}
	}
	return nil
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
		if _, err := Add(ctx, tx, ch, "default", Member{Key: key, Role: RoleMember}); err != nil {
			return err
		}
		notify(tx, ch, nostr.KindMemberAdded, key)
	}
	return nil
}
