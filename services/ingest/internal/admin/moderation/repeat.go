package moderation

import (
	"context"
	"net/netip"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// RepeatBan repeats a ban that the database has lost. A ban that was lifted or has expired only ends what it
// ended then. RepeatBan authorizes nobody, and never shortens a ban.
func RepeatBan(ctx context.Context, tx *txn.Tx, s *Sanction, lifted bool) error {
	earlier, err := SanctionsOf(ctx, tx.Reader, s.Target)
	if err != nil {
		return err
	}
	shortens := earlier.Banned && s.Until != 0 && (earlier.Until == 0 || earlier.Until > s.Until)
	if lifted || shortens || s.Until != 0 && s.Until <= tx.Now {
		return cutOff(ctx, tx, s.Target, s.Until == 0)
	}
	tx.Audit(audit.UserBanned, sanctionObject(tx, s))
	if err := ban(ctx, tx, s); err != nil {
		return err
	}
	return s.log(ctx, tx, modlog.Ban)
}

// RepeatTimeout repeats a timeout that has not ended.
func RepeatTimeout(ctx context.Context, tx *txn.Tx, s *Sanction) error {
	if s.Until <= tx.Now {
		return nil
	}
	tx.Audit(audit.UserTimedOut, sanctionObject(tx, s))
	if err := timeOut(ctx, tx, s); err != nil {
		return err
	}
	return s.log(ctx, tx, modlog.Timeout)
}

// RepeatBlock repeats the block of a network.
func RepeatBlock(ctx context.Context, tx *txn.Tx, network netip.Prefix, reason string) error {
	tx.Audit(audit.NetworkBlocked, audit.Network(network))
	tx.RecheckNetwork(network)
	return tx.Run(ctx, "block network", sqlBlockNetwork(blockNetworkArgs{
		Community: tx.Community, Network: network, Reason: reason,
	}))
}

// RepeatRevocation repeats an owner's revocation of an agent.
func RepeatRevocation(ctx context.Context, tx *txn.Tx, owner, agent nostr.PubKey) error {
	tx.Effects.RevokedAgents = append(tx.Effects.RevokedAgents, txn.Agent{Key: agent, Owner: owner})
	return revokeAgents(ctx, tx)
}
