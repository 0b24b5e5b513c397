package channel

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// withdrawFromInvites returns a statement that takes the channels that a query selects out of the community's
// invites. Whoever was made to leave them could otherwise return with a new key.
func withdrawFromInvites(community, query string) string {
	return `
UPDATE ingest.invites SET channels = ARRAY(SELECT unnest(channels) EXCEPT ` + query + `)
WHERE community_id = ` + community + ` AND public.whole_community(community_id) AND channels && ARRAY(` + query + `)`
}

var sqlWithdrawInvites = stmt.Exec2[tenant.ID, nostr.PubKey](
	withdrawFromInvites("$1", `SELECT channel_id FROM ingest.channel_members WHERE community_id = $1 AND pubkey = $2`),
	stmt.Uses("channel_members_pubkey"), stmt.ScansCommunity("invites"))

// mayInvite reports whether the actor could create an invite code for ch, however many it has.
func (ch *Channel) mayInvite() bool { return new(CreateInvite).Authorize(ch, 0).Accepted() }

// CheckInvited returns the database keys of the channels that tx.Actor names in a guest's invite. It returns a
// fault unless the actor could create an invite code for each. A hidden channel gets that of a missing one.
func CheckInvited(ctx context.Context, tx *txn.Tx, ids []string) ([]int64, error) {
	var keys []int64
	for _, h := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		ch, err := Load(ctx, tx, h, tx.Actor)
		if err != nil {
			return nil, err
		}
		if !ch.mayInvite() {
			text := fmt.Sprintf("an invite can name only active channels that you own or administer, and %s is not one", h)
			return nil, fault.New(fault.Restricted, text).WithCode(errcode.ChannelAdminRequired)
		}
		keys = append(keys, ch.ID)
	}
	return keys, nil
}

// JoinInvited adds tx.Actor to channel h on behalf of the maker of an invite, and tells the channel. It does
// nothing if the maker could no longer create an invite code for the channel.
//
// A guest sees only the channels that they belong to, and would otherwise arrive in an empty
// workspace. A key that has been a member before gets no channels from an invite, so that leaving
// and rejoining cannot undo a removal.
func JoinInvited(ctx context.Context, tx *txn.Tx, h string, maker nostr.PubKey) error {
	guest := tx.Actor
	ch, err := loadAs(ctx, tx, h, maker, guest)
	if err != nil || !ch.mayInvite() || ch.TargetRole != "" {
		return err
	}
	if _, err := Add(ctx, tx, ch, "invite", Member{Key: guest, Role: ch.JoinRole(), AddedBy: maker[:]}); err != nil {
		return err
	}
	EmitNotice(tx, ch, notice{Type: "member_joined", Actor: maker.String(), Target: guest.String()})
	tx.Emit(notification(ch, nostr.KindMemberAdded, guest, maker))
	return nil
}
