package agents

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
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
	t.Progress.Text = "" // it can repeat the reply, whose text an edit must be able to remove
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

type wideRecord struct {
	Community tenant.ID
	Seq       int64
}

// sqlWideRecords returns up to $1 records that have output. A body can be searched as text, because Pack changes
// only runs of 64 hex digits. A title cannot match, because its quotes are escaped once more.
var sqlWideRecords = stmt.Query1[int, wideRecord](`
SELECT c.id AS community, unnest(ARRAY(
    SELECT e.seq FROM ingest.events e WHERE e.community_id = c.id AND e.kind = 44201 AND e.ord >= 0
        AND position(convert_to(',\"output\":\"', 'UTF8') IN e.body) > 0 LIMIT $1)) AS seq
FROM ingest.communities c WHERE c.archived_at IS NULL AND c.deleting_at IS NULL
LIMIT $1`, stmt.Scans("communities"), stmt.Uses("events_kind"))

type storedRecord struct {
	ChannelID int64
	Body      commitlog.JSON
	// Live is false if the record only waits to be swept, as it does after its reply's deletion.
	Live bool
}

var sqlStoredRecord = stmt.Query2[tenant.ID, int64, storedRecord](`
SELECT e.channel_id, e.body, ` + access.Unexpired("e", access.DatabaseTime) + ` AS live
FROM ingest.events e WHERE e.community_id = $1 AND e.seq = $2`)

// NarrowRecords removes the output from up to limit records that version 0.3.0 stored, including those in its
// backups. It returns the number that it found.
func (s *Server) NarrowRecords(ctx context.Context, limit int) (int, error) {
	found, err := sqlWideRecords(limit).All(ctx, s.DB.Pool)
	for _, at := range found {
		_, failure := s.DB.Modify(ctx, at.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
			return narrowRecord(ctx, tx, at.Seq)
		})
		err = errors.Join(err, failure)
	}
	if err != nil {
		return 0, fmt.Errorf("remove output from records: %w", err)
	}
	return len(found), nil
}

func narrowRecord(ctx context.Context, tx *txn.Tx, seq int64) error {
	stored, err := sqlStoredRecord(tx.Community, seq).One(ctx, tx.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}
	ev, err := wire.DecodeEvent(stored.Body, wire.Limits{})
	if err != nil {
		return err
	}
	tx.Erase(ev)
	h, _ := ev.Tags.First("h")
	ch, err := channel.Load(ctx, tx, h, nostr.PubKey{})
	if err != nil {
		return err
	}
	var record api.TurnStatus
	if stored.Live && ch.ID == stored.ChannelID && json.Unmarshal([]byte(ev.Content), &record) == nil {
		record.TurnProgress = record.WithoutOutput()
		tx.Emit(txn.Draft{Kind: ev.Kind, Channel: h, Content: encode(record), Tags: ev.Tags})
	}
	return nil
}
