package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// inviteID is also the ID of the invite as an api.Delegation.
const inviteID = `encode(substring(sha256(int8send(channel_id) || code_hash) FOR 8), 'hex')`

var sqlListInvites = stmt.Query2[tenant.ID, int64, api.ChannelInvite](`
SELECT `+inviteID+` AS id, created_by, floor(extract(epoch FROM expires_at))::bigint AS expires_at
FROM ingest.channel_invites WHERE community_id = $1 AND channel_id = $2 AND expires_at > now()
ORDER BY 3 DESC, 1`, stmt.Uses("channel_invites_pkey"))

var sqlRevokeInvite = stmt.Exec3[tenant.ID, int64, []byte](`
DELETE FROM ingest.channel_invites WHERE community_id = $1 AND channel_id = $2 AND `+inviteID+`::bytea = $3`,
	stmt.Uses("channel_invites_pkey"))

// HandleInvites registers the operations on the channels' invites.
func (s *Store) HandleInvites(m *httpapi.Mux) {
	m.Handle(api.ListChannelInvites, s.listInvites)
	m.Handle(api.RevokeChannelInvite, s.revokeInvite)
}

func (s *Store) listInvites(
	ctx context.Context, c httpapi.Caller, in api.ChannelInviteQuery,
) (list api.ChannelInviteList, err error) {
	err = s.asManager(ctx, c, in.Channel, stepup.Read, func(tx *txn.Tx, ch *Channel) (err error) {
		list.Invites, err = sqlListInvites(tx.Community, ch.ID).All(ctx, tx.Conn)
		return err
	})
	return list, err
}

func (s *Store) revokeInvite(ctx context.Context, c httpapi.Caller, in api.ChannelInviteRef) (api.Empty, error) {
	err := s.asManager(ctx, c, in.Channel, stepup.Revocation, func(tx *txn.Tx, ch *Channel) error {
		tag, err := sqlRevokeInvite(tx.Community, ch.ID, []byte(in.ID)).Exec(ctx, tx.Conn)
		if err != nil {
			return fmt.Errorf("revoke channel invite: %w", err)
		}
		if tag.RowsAffected() == 0 {
			return fault.New(fault.NotFound, "invite not found")
		}
		tx.Audit(audit.InviteRevoked, audit.Channel(ch.H))
		return nil
	})
	return api.Empty{}, err
}

// asManager calls fn under the community lock if the caller manages channel h.
func (s *Store) asManager(
	ctx context.Context, c httpapi.Caller, h string, e stepup.Exemption, fn func(*txn.Tx, *Channel) error,
) error {
	notFound := fault.New(fault.NotFound, "channel not found")
	if !nostr.ValidChannelID(h) {
		return notFound
	}
	_, err := s.db.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		ch, err := Load(ctx, tx, h, tx.Actor)
		switch {
		case err != nil:
			return err
		case ch.Hidden():
			return notFound
		}
		switch manages, err := ch.ActorManages(ctx, tx, e); {
		case err != nil:
			return err
		case !manages:
			return fault.New(fault.Restricted, "only the channel's owners and admins can manage its invites").
				WithCode(errcode.ChannelAdminRequired)
		}
		return fn(tx, ch)
	})
	return err
}
