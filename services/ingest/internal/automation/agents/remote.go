package agents

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// This file applies the rules for a channel's own repositories to those on a Git host (ADR 158).

// sqlUseFingerprint makes the grant $3 one of the things that turn $2 must not lose.
var sqlUseFingerprint = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.turns SET fingerprint = $3 WHERE community_id = $1 AND id = $2`)

var sqlMayPush = stmt.Query[promptArgs, bool](`
SELECT ` + access.MayPush("@community", "@channel", "@asker") + `
    AND ` + access.MayPush("@community", "@channel", "@agent") + `
    AND EXISTS (SELECT FROM ingest.channels_by_id(@community, @channel) WHERE archived_at IS NULL)`)

// sqlStartPush counts a push of turn $2, and remembers its digest $3. It changes no row beyond the limit.
var sqlStartPush = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.turns SET pushes = pushes + 1, open_pushes = array_append(open_pushes, $3)
WHERE community_id = $1 AND id = $2 AND pushes < ` + strconv.Itoa(api.MaxRemotePushes))

// sqlConfirmPush changes no row unless turn $2 has started the push with the digest $3.
var sqlConfirmPush = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.turns SET open_pushes = array_remove(open_pushes, $3)
WHERE community_id = $1 AND id = $2 AND $3 = ANY (open_pushes)`)

var (
	errUnknownPush   = fault.New(fault.Restricted, "this turn has not started that push, or has already reported it")
	errOtherBranch   = fault.New(fault.Restricted, "a turn can push only its thread's branch")
	errTooManyPushes = fault.New(fault.Restricted,
		fmt.Sprintf("an agent can push %d times for one prompt", api.MaxRemotePushes))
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
		if in.Push != nil && in.Push.Accepted {
			return t.confirmPush(ctx, tx, in.Push)
		}
		if err := t.checkFetch(ctx, tx, in.Fingerprint); err != nil || in.Push == nil {
			return err
		}
		return t.startPush(ctx, tx, in.Push)
	})
	return api.Empty{}, err
}

// startPush counts and audits a push, or returns the reason why t may not send it.
func (t *turn) startPush(ctx context.Context, tx *txn.Tx, push *api.RemotePush) error {
	if !strings.HasSuffix(push.Branch, path.Base(t.branch())) { // the agent's owner chooses the prefix
		return errOtherBranch
	}
	if mayPush, err := sqlMayPush(promptArgs{Community: tx.Community, prompt: t.prompt}).One(ctx, tx.Conn); !mayPush {
		return cmp.Or(err, error(errMayNotPush))
	}
	if tag, err := sqlStartPush(tx.Community, t.Credential, digestOf(push)).Exec(ctx, tx.Conn); tag.RowsAffected() == 0 {
		return cmp.Or(err, error(errTooManyPushes))
	}
	t.auditPush(tx, audit.RepositoryPushStarted, push)
	return nil
}

// confirmPush audits that the host has accepted a push. Stopping a turn must not hide its push, so t need not be
// running. The entry names the asker, so it must repeat a push that startPush has allowed.
func (t *turn) confirmPush(ctx context.Context, tx *txn.Tx, push *api.RemotePush) error {
	if tag, err := sqlConfirmPush(tx.Community, t.Credential, digestOf(push)).Exec(ctx, tx.Conn); tag.RowsAffected() == 0 {
		return cmp.Or(err, error(errUnknownPush))
	}
	t.auditPush(tx, audit.RepositoryPushed, push)
	return nil
}

func digestOf(push *api.RemotePush) string {
	sum := sha256.Sum256([]byte(push.Repository + " " + push.Branch + " " + push.Commit))
	return hex.EncodeToString(sum[:16])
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
