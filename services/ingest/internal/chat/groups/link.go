package groups

import (
	"cmp"
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlMayLink = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT ` + access.Admitted("$1", "$2") + ` AND NOT ` + access.Guest("$1", "$2") + `
    AND ` + access.TimedOutUntil("$1", "$2") + ` IS NULL`)

type countLinksRow struct {
	OfChannel int
	OfGroup   int
}

// sqlCountLinks counts the other links of channel $2 and of group $3.
var sqlCountLinks = stmt.Query3[tenant.ID, int64, string, countLinksRow](`
SELECT (SELECT count(*) FROM ingest.group_channels WHERE community_id = $1 AND channel_id = $2
    AND handle IS DISTINCT FROM $3) AS of_channel,
    (SELECT count(*) FROM ingest.group_channels WHERE handle = $3 AND community_id = $1
        AND channel_id IS DISTINCT FROM $2) AS of_group`,
	stmt.Uses("group_channels_handle", "group_channels_pkey"))

type linkArgs struct {
	Community tenant.ID
	ChannelID int64
	Handle    string
	Actor     nostr.PubKey
}

var sqlLink = stmt.Exec[linkArgs](`
INSERT INTO ingest.group_channels (community_id, channel_id, handle, created_by) VALUES (@community, @channel_id,
    @handle, @actor)
ON CONFLICT DO NOTHING`)

var sqlUnlink = stmt.Exec3[tenant.ID, int64, string](`
DELETE FROM ingest.group_channels WHERE community_id = $1 AND channel_id = $2 AND handle = $3`)

// sqlQueueChannel queues everybody.
var sqlQueueChannel = stmt.Exec2[tenant.ID, int64](`
INSERT INTO ingest.group_syncs (community_id, channel_id, removing) VALUES ($1, $2, true)
ON CONFLICT (community_id, channel_id) DO UPDATE SET pubkeys = NULL, removing = true`)

var (
	errNoChannel  = fault.New(fault.NotFound, "channel not found")
	errMayNotLink = fault.New(fault.Restricted, "guests and timed-out users cannot change a channel's groups").
			WithCode(errcode.NotForGuests)
	errNotManager = fault.New(fault.Restricted, "only a channel's owners and admins can change its groups").
			WithCode(errcode.ChannelAdminRequired)
	errArchived     = fault.New(fault.Invalid, "the channel is archived").WithCode(errcode.Conflict)
	errTooManyLinks = fault.New(fault.Restricted, fmt.Sprintf(
		"too many links (maximum %d groups per channel and %d channels per group)",
		api.MaxGroupsPerChannel, api.MaxGroupChannels)).WithCode(errcode.LimitReached)
)

// Link adds a group's present and future members to a channel that the caller manages.
func (s *Store) Link(ctx context.Context, c httpapi.Caller, in api.GroupLink) (api.Empty, error) {
	return api.Empty{}, s.manage(ctx, c, in.Handle, in.Channel, func(tx *txn.Tx, ch *channel.Channel) error {
		var row countLinksRow
		switch err := sqlCountLinks(tx.Community, ch.ID, in.Handle).Scan(ctx, tx.Conn, &row); {
		case err != nil:
			return fmt.Errorf("count links: %w", err)
		case ch.Archived:
			return errArchived
		case row.OfChannel >= api.MaxGroupsPerChannel, row.OfGroup >= api.MaxGroupChannels:
			return errTooManyLinks
		}
		args := linkArgs{Community: tx.Community, ChannelID: ch.ID, Handle: in.Handle, Actor: tx.Actor}
		tag, err := sqlLink(args).Exec(ctx, tx.Conn)
		if err == nil && tag.RowsAffected() > 0 {
			tx.Audit(audit.GroupLinked, object(in.Handle).In(in.Channel))
		}
		return err
	})
}

// Unlink undoes Link, and removes the members who were in the channel only through the group.
func (s *Store) Unlink(ctx context.Context, c httpapi.Caller, in api.GroupLink) (api.Empty, error) {
	return api.Empty{}, s.manage(ctx, c, in.Handle, in.Channel, func(tx *txn.Tx, ch *channel.Channel) error {
		tag, err := sqlUnlink(tx.Community, ch.ID, in.Handle).Exec(ctx, tx.Conn)
		if err == nil && tag.RowsAffected() > 0 {
			tx.Audit(audit.GroupUnlinked, object(in.Handle).In(in.Channel))
		}
		return err
	})
}

// manage runs fn under the community lock if the group exists and the caller manages channel h, and
// then updates the channel.
func (s *Store) manage(
	ctx context.Context, c httpapi.Caller, handle, h string, fn func(*txn.Tx, *channel.Channel) error,
) error {
	_, err := s.DB.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		var allowed bool
		if err := sqlMayLink(tx.Community, tx.Actor).Scan(ctx, tx.Conn, &allowed); err != nil {
			return fmt.Errorf("check caller: %w", err)
		}
		ch, err := channel.Load(ctx, tx, h, tx.Actor)
		switch {
		case err != nil:
			return err
		case !allowed:
			return errMayNotLink
		case ch.Hidden():
			return errNoChannel
		case ch.Type == channel.Direct:
			return errNotManager
		}
		if manages, err := ch.ActorManages(ctx, tx, stepup.None); err != nil || !manages {
			return cmp.Or[error](err, errNotManager)
		}
		if _, err := sourceOf(ctx, tx.Reader, handle); err != nil {
			return err
		}
		if err := fn(tx, ch); err != nil {
			return err
		}
		return tx.Run(ctx, "queue channel", sqlQueueChannel(tx.Community, ch.ID))
	})
	if err != nil {
		return err
	}
	return s.Settle(ctx, c.Community)
}
