package keytransfer

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlAllowsTakeover = stmt.Query1[tenant.ID, bool](`SELECT allow_takeover FROM ingest.communities WHERE id = $1`)

// takeOver gives a moderator the channels and conversations of another key, which it removes from
// the community. The key is not retired and has no successor, so its messages keep their author.
func (s *Store) takeOver(ctx context.Context, tx *txn.Tx, r *request, old keyState) (policy.Verdict, error) {
	var allowed bool
	if err := sqlAllowsTakeover(tx.Community).Scan(ctx, tx.Conn, &allowed); err != nil {
		return policy.Verdict{}, fmt.Errorf("read settings: %w", err)
	}
	switch reader, err := readKey(ctx, tx, r.successor); {
	case err != nil:
		return policy.Verdict{}, err
	case !allowed:
		return policy.Restricted("takeovers are off; only the relay's operator can set allow_takeover").
			WithCode(errcode.TakeoverDisabled), nil
	case old.Imported, old.ReplacedBy != nil:
		return policy.Invalid("a replaced key or an imported author cannot be taken over"), nil
	case !reader.Role.Moderates(), reader.Agent:
		return policy.Invalid("only an owner or admin can take over someone's channels"), nil
	}
	approvers, v, err := s.approve(ctx, tx, r)
	if approvers == nil {
		return v, err
	}
	k := command.Replacement{Old: r.target, New: r.successor, Takeover: true, Moderator: tx.Actor}
	if err := channel.ReplaceMember(ctx, tx, k); err != nil {
		return policy.Verdict{}, err
	}
	if _, err := membership.Kick(ctx, tx, k.Old); err != nil {
		return policy.Verdict{}, err
	}
	if err := tx.Run(ctx, "delete approvals", sqlClearApprovals(tx.Community, k.Old)); err != nil {
		return policy.Verdict{}, err
	}
	s.record(ctx, tx, audit.IdentityTakenOver, approved(audit.User(k.Old).With("successor", k.New.String()), approvers))
	return policy.Verdict{}, tx.BumpACL(ctx)
}
