package channel

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// An owner has brought an agent into a channel if the owner or any of the owner's agents added it,
// or if it joined by itself. Such an agent leaves with its owner and never outranks that owner.

// sqlAgentsInChannel returns the agents of user $3 that are in the channel.
var sqlAgentsInChannel = stmt.Query3[tenant.ID, int64, nostr.PubKey, agentMember](`
SELECT a.pubkey, m.role, m.added_by IS NOT DISTINCT FROM a.owner AS brought
FROM ingest.agents a
CROSS JOIN ingest.channel_members_by_key($1, $2, a.pubkey) AS m
WHERE a.owner = $3 AND a.community_id = $1
ORDER BY a.pubkey`, stmt.Uses("agents_owner"))

type ceilingArgs struct {
	Community tenant.ID
	ChannelID int64
	Actor     nostr.PubKey
	Target    nostr.PubKey
}

type ceilingRow struct {
	Ceiling, Role Role
}

// sqlCeiling returns the role of the member who brought agent @target, or who would bring it if user
// @actor added it, and the role of @target.
var sqlCeiling = stmt.Query[ceilingArgs, ceilingRow](`
SELECT coalesce((
    SELECT o.role FROM ingest.agents a
    CROSS JOIN ingest.channel_members_by_key(@community, @channel_id, a.owner) AS o
    LEFT JOIN ingest.channel_members m ON m.community_id = @community AND m.channel_id = @channel_id
        AND m.pubkey = @target
    WHERE a.community_id = @community AND a.pubkey = @target
        AND a.owner IS NOT DISTINCT FROM CASE WHEN m.pubkey IS NULL THEN ` + responsibleUser + ` ELSE m.added_by END),
        '') AS ceiling,
    coalesce((SELECT role FROM ingest.channel_members WHERE community_id = @community AND channel_id = @channel_id
        AND pubkey = @target), '') AS role`)

// The owner of user @actor if that user is an agent, and otherwise the user.
const responsibleUser = `coalesce((SELECT r.owner FROM ingest.agents r WHERE r.community_id = @community
    AND r.pubkey = @actor), @actor)`

// roleOrder lists the roles from lowest to highest. A bot ranks below a member because it cannot
// grant approvals that require one.
var roleOrder = []Role{"", RoleGuest, RoleBot, RoleMember, RoleAdmin, RoleOwner}

func (r Role) outranks(other Role) bool {
	return slices.Index(roleOrder, r) > slices.Index(roleOrder, other)
}

// agentMember is a row of sqlAgentsInChannel.
type agentMember struct {
	PubKey  []byte
	Role    Role
	Brought bool
}

// loadForMember is like Load for a command that changes the target's membership. It also reads the
// target's agents and role ceiling.
func loadForMember(ctx context.Context, tx *txn.Tx, target nostr.PubKey) (*Channel, error) {
	ch, err := Load(ctx, tx, tx.Channel, target)
	if err != nil || !ch.Exists {
		return ch, err
	}
	return ch, ch.retarget(ctx, tx, target)
}

// retarget reads the role, agents and role ceiling of target into ch. It does not update OwnsTarget.
func (ch *Channel) retarget(ctx context.Context, tx *txn.Tx, target nostr.PubKey) error {
	b := &pgx.Batch{}
	sqlAgentsInChannel(tx.Community, ch.ID, target).QueueAll(b, func(agents []agentMember) error {
		ch.targetAgents = agents
		return nil
	})
	sqlCeiling(ceilingArgs{
		Community: tx.Community, ChannelID: ch.ID, Actor: tx.Actor, Target: target,
	}).QueueEach(b, func(row ceilingRow) error {
		ch.targetCeiling = row.Ceiling
		ch.TargetRole = row.Role
		return nil
	})
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("read member's agents: %w", err)
	}
	return nil
}

// capRole returns role, or the role of the owner who brought the target if that is lower.
func (ch *Channel) capRole(role Role) Role {
	if ch.targetCeiling != "" && role.outranks(ch.targetCeiling) {
		return ch.targetCeiling
	}
	return role
}

// targetIsLastOwner reports whether the channel would have no owner without the target and the
// agents that the target brought.
func (ch *Channel) targetIsLastOwner() bool {
	others := ch.Owners - 1
	for _, agent := range ch.targetAgents {
		if agent.Brought && agent.Role == RoleOwner {
			others--
		}
	}
	return ch.TargetRole == RoleOwner && others == 0
}

// removalResponse names up to MaxNotified of the target's agents that others added. They stay in
// the channel, where their owner can still read through them.
func removalResponse(ch *Channel) policy.Verdict {
	var remaining []string
	for _, agent := range ch.targetAgents {
		if !agent.Brought && len(remaining) < MaxNotified {
			remaining = append(remaining, nostr.PubKey(agent.PubKey).String())
		}
	}
	if len(remaining) == 0 {
		return policy.Verdict{}
	}
	return policy.Response(map[string]any{"remaining_agents": remaining})
}

// removeAgentsOnVanish removes the agents that tx.Actor brought from all channels. Store.SignMemberLists
// signs the new member lists.
func removeAgentsOnVanish(ctx context.Context, tx *txn.Tx) error {
	left, err := leaveChannels(ctx, tx, [][]byte{}, [][]byte{tx.Actor[:]})
	if err != nil || len(left) == 0 {
		return err
	}
	return tx.BumpACL(ctx)
}
