package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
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

type actorRow struct {
	Admitted      bool
	ChannelRole   Role
	CommunityRole access.Role
}

var sqlActor = stmt.Query3[tenant.ID, int64, nostr.PubKey, actorRow](`
SELECT ` + access.Admitted("$1", "$3") + ` AS admitted, ` + access.ChannelRole("$1", "$2", "$3") + ` AS channel_role,
    ` + access.RoleOf("$1", "$3") + ` AS community_role`)

// HandleInvites registers the operations on the channels' invites.
func (s *Store) HandleInvites(m *httpapi.Mux) {
	httpapi.Handle(m, api.ListChannelInvites, s.listInvites)
	httpapi.Handle(m, api.RevokeChannelInvite, s.revokeInvite)
}

func (s *Store) listInvites(
	ctx context.Context, c httpapi.Caller, in api.ChannelInviteQuery,
) (list api.ChannelInviteList, err error) {
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		ch, err := readAsManager(ctx, r, in.Channel)
		if err != nil {
			return err
		}
		list.Invites, err = sqlListInvites(r.Community, ch.ID).All(ctx, r.Conn)
		return err
	})
	return list, err
}

func (s *Store) revokeInvite(ctx context.Context, c httpapi.Caller, in api.ChannelInviteRef) (api.Empty, error) {
	_, err := s.db.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		ch, err := readAsManager(ctx, tx.Reader, in.Channel)
		if err != nil {
			return err
		}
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

// readAsManager returns channel h if the actor manages it. It needs no lock.
func readAsManager(ctx context.Context, r txn.Reader, h string) (*Channel, error) {
	notFound := fault.New(fault.NotFound, "channel not found")
	if !nostr.ValidChannelID(h) {
		return nil, notFound
	}
	ch, err := Read(ctx, r, h)
	if err != nil {
		return nil, err
	}
	row, err := sqlActor(r.Community, ch.ID, r.Actor).One(ctx, r.Conn)
	if err != nil {
		return nil, fmt.Errorf("read channel roles: %w", err)
	}
	ch.ActorRole = row.ChannelRole
	ch.actor.Role = row.CommunityRole
	switch {
	case !row.Admitted || ch.Hidden():
		return nil, notFound
	case !ch.ActingRole().Manages():
		return nil, fault.New(fault.Restricted, "only the channel's owners and admins can manage its invites").
			WithCode(errcode.ChannelAdminRequired)
	}
	return ch, nil
}
