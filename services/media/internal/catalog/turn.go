package catalog

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// turnRights is what a hosted agent's turn may do in one repository, within the agent's own permissions.
type turnRights struct {
	// Branch is the short name of the only branch that the turn may push.
	Branch string
	// AskerRole is empty if the person who asked is not a member of the repository's channel.
	AskerRole    gitrepo.Role
	AskerMayPush bool
	// Approved is true in the thread's own channel, and after an approval by the agent's owner.
	Approved        bool
	ThreadChannelID int64
	ThreadChannel   string
	// Thread is nil at the top level of a conversation.
	Thread []byte
}

// sqlTurnRights returns no row unless turn $2 can read repository $3.
var sqlTurnRights = stmt.Query3[tenant.ID, string, string, turnRights](`
SELECT t.branch, t.asker_role, `+access.MayPush("$1", "t.channel_id", "t.asker")+` AS asker_may_push,
    t.approved, t.thread_channel_id, t.thread_channel, t.thread
FROM media.turn_repositories t
WHERE t.community_id = $1 AND t.turn = $2 AND t.name = $3 AND `+access.Admitted("$1", "t.asker"),
	stmt.Uses("channel_members_pubkey", "turn_approvals_turn", "repositories_channel"))

// limitToTurn applies the rights of r.Turn, if r has one. It returns ErrNoRepository if the turn cannot read r.
func (r *Repository) limitToTurn(ctx context.Context, db stmt.DB) error {
	if r.Turn == "" {
		return nil
	}
	r.turn = &turnRights{}
	err := sqlTurnRights(r.Community, r.Turn, r.Name).Scan(ctx, db, r.turn)
	if errors.Is(err, pgx.ErrNoRows) {
		return ErrNoRepository
	}
	if !r.turn.AskerRole.AtLeast(r.role) {
		r.role = r.turn.AskerRole
	}
	return err
}

// checkWrite returns an error if the turn may not push at all. A nil t restricts nothing.
func (t *turnRights) checkWrite() error {
	switch {
	case t == nil:
		return nil
	case !t.AskerMayPush:
		return fault.New(fault.Restricted,
			"push denied: the person who asked may not push here; only members of the repository's channel may")
	case !t.Approved:
		return fault.New(fault.Restricted, "push denied: the repository belongs to another channel, so the agent's "+
			"owner must approve; call the tool request_push, and then push again")
	}
	return nil
}

// checkUpdate returns an error unless u creates or extends the turn's branch in s. A nil t restricts nothing.
func (t *turnRights) checkUpdate(u gitrepo.Update, s Snapshot) error {
	switch {
	case t == nil:
		return nil
	case u.Ref != gitrepo.BranchPrefix+t.Branch:
		return fault.New(fault.Restricted, "a turn can push only its thread's branch; run: git push origin HEAD:"+
			gitrepo.BranchPrefix+t.Branch)
	case u.Forced || u.New == "":
		return fault.New(fault.Restricted, "a turn can only add commits to its branch; fetch and merge instead")
	case u.Ref == s.Head || s.Refs[s.Head] == "": // clones would check it out without a review
		return fault.New(fault.Restricted, "a turn cannot push the default branch; a person must push one first")
	}
	return nil
}

// thread returns where to announce the turn's push, or nil if t is nil.
func (t *turnRights) thread() *gitrepo.Thread {
	if t == nil {
		return nil
	}
	return &gitrepo.Thread{ChannelID: t.ThreadChannelID, Channel: t.ThreadChannel, Root: api.IDOf(t.Thread)}
}
