package agents

import (
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// This file applies the rules for a channel's own repositories to those on a Git host (ADR 164).

// sqlUseFingerprint makes the grant $3 one of the things that turn $2 must not lose.
var sqlUseFingerprint = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.turns SET fingerprint = $3 WHERE community_id = $1 AND id = $2`)

var sqlMayPush = stmt.Query[promptArgs, bool](`
SELECT ` + access.MayPush("@community", "@channel", "@asker") + `
    AND ` + access.MayPush("@community", "@channel", "@agent") + `
    AND EXISTS (SELECT FROM ingest.channels_by_id(@community, @channel) WHERE archived_at IS NULL)`)

var (
	errMayNotFetch = fault.New(fault.Restricted, "this turn may no longer use its channel's repositories")
	errMayNotPush  = fault.New(fault.Restricted, "the person who asked may not push here, or the agent may not; "+
		"both must be members of the channel, and neither a guest nor timed out")
)

func (s *Server) useRemote(ctx context.Context, c httpapi.Caller, in api.RemoteUse) (api.Empty, error) {
	_, err := s.DB.ModifyActive(ctx, c.Community, c.PubKey, func(tx *txn.Tx) error {
		t, err := runnersTurn(ctx, tx.Reader, c, in.Turn)
		if err != nil {
			return err
		}
		if in.Push != nil && in.Push.Accepted { // the turn may have ended since it was allowed to push
			t.auditPush(tx, audit.RepositoryPushed, in.Push)
			return nil
		}
		if err := t.checkFetch(ctx, tx, in.Fingerprint); err != nil || in.Push == nil {
			return err
		}
		mayPush, err := sqlMayPush(promptArgs{Community: tx.Community, prompt: t.prompt}).One(ctx, tx.Conn)
		if err != nil {
			return err
		}
		if !mayPush {
			return errMayNotPush
		}
		t.auditPush(tx, audit.RepositoryPushStarted, in.Push)
		return nil
	})
	return api.Empty{}, err
}

// checkFetch returns an error unless t may read what is granted to a fingerprint. From then on, each renewal checks
// the same.
func (t *turn) checkFetch(ctx context.Context, tx *txn.Tx, fingerprint string) error {
	if t.Direct || !t.isRunning() {
		return errMayNotFetch
	}
	if err := tx.Run(ctx, "record grant", sqlUseFingerprint(tx.Community, t.Credential, fingerprint)); err != nil {
		return err
	}
	_, err := credential.TurnChannels(ctx, tx.Reader, t.Credential)
	if errors.Is(err, credential.ErrEnded) {
		return errMayNotFetch
	}
	if err != nil {
		return err
	}
	reason, err := t.refusal(ctx, tx.Reader, false)
	if err == nil && reason != "" {
		return errMayNotFetch
	}
	return err
}

// auditPush has the details of a push to one of the relay's own repositories.
func (t *turn) auditPush(tx *txn.Tx, action audit.Action, push *api.RemotePush) {
	tx.Origin = credential.TurnOrigin(t.Origin, t.Credential, t.Asker, t.Agent)
	repository := audit.Object{Type: "repository", ID: push.Repository}
	tx.Audit(action, repository.In(t.H).With("ref", gitrepo.BranchPrefix+push.Branch).With("new", push.Commit))
}
