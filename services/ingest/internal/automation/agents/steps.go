package agents

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type keepOutputArgs struct {
	Community      tenant.ID
	Turn, Progress string
	Reply          nostr.ID
}

var sqlKeepOutput = stmt.Exec[keepOutputArgs](`
UPDATE ingest.turns SET progress = @progress::text::json, reply = @reply
WHERE community_id = @community AND id = @turn`)

// sqlHasReply reports whether the reply of turn $2 is still stored.
var sqlHasReply = stmt.Query2[tenant.ID, string, bool](`
SELECT EXISTS (SELECT FROM ingest.events e
    WHERE e.community_id = $1 AND e.id = (SELECT reply FROM ingest.turns WHERE community_id = $1 AND id = $2)
        AND ` + access.Live("$1", "e", access.DatabaseTime) + `)`)

// withholdLostSteps empties t's progress if its thread now has a reader who may not read all that t could. A title
// or the narration can quote any of that.
func (t *turn) withholdLostSteps(ctx context.Context, r txn.Reader) error {
	if !hasSteps(t.Progress) && t.Progress.Text == "" {
		return nil
	}
	keeps, err := credential.KeepsSources(ctx, r, t.Credential)
	if !keeps {
		t.Progress = api.TurnProgress{}
	}
	return err
}

// record stores the steps of a turn that has ended. Their titles become an event that is deleted with the reply.
// Their output stays with the turn, which Prune deletes (ADR 114).
func (t *turn) record(ctx context.Context, tx *txn.Tx, reply nostr.ID, state string) error {
	if !hasSteps(t.Progress) {
		return nil
	}
	// These can repeat the reply, whose text an edit must be able to remove.
	t.Progress.Text = ""
	t.Progress.Reply = ""
	tx.Emit(txn.Draft{
		Kind: nostr.KindTurnRecord, Channel: t.H, Content: encode(t.status(state)),
		Tags: nostr.Tags{{"h", t.H}, {"e", reply.String()}},
	})
	args := keepOutputArgs{Community: tx.Community, Turn: t.Credential, Progress: encode(t.Progress), Reply: reply}
	return tx.Run(ctx, "keep output", sqlKeepOutput(args))
}

func (s *Server) output(ctx context.Context, c httpapi.Caller, in api.TurnRef) (out api.TurnProgress, err error) {
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		t, err := findTurn(ctx, r, in.Turn)
		if err != nil {
			return err
		}
		if err := t.checkOutputReader(ctx, r); err != nil {
			return err
		}
		out = t.Progress
		return nil
	})
	return out, err
}

// checkOutputReader returns errNoTurn unless r.Actor may read the output of t's steps.
func (t *turn) checkOutputReader(ctx context.Context, r txn.Reader) error {
	if r.Actor != t.Asker && r.Actor != t.Owner {
		return errNoTurn
	}
	_, err := sqlVisibleChannel(r.Community, t.H, r.Actor).One(ctx, r.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return errNoTurn
	}
	if err != nil {
		return err
	}
	allowed, err := credential.KeepsSources(ctx, r, t.Credential)
	if allowed && t.State == stateEnded {
		allowed, err = sqlHasReply(r.Community, t.Credential).One(ctx, r.Conn)
	}
	if err == nil && !allowed {
		return errNoTurn
	}
	return err
}
