package agents

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlSetFailed = stmt.Exec3[tenant.ID, nostr.PubKey, bool](`
UPDATE ingest.hosted_agents SET failed = $3 WHERE community_id = $1 AND pubkey = $2 AND failed <> $3`)

func (s *Server) finish(ctx context.Context, c httpapi.Caller, in api.TurnResult) (api.Empty, error) {
	var t *turn
	var named []nostr.PubKey
	var missed []string
	text, outcome := replyText(in, nil)
	err := s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) (err error) {
		if t, err = runnersTurn(ctx, r, c, in.Turn); err != nil {
			return err
		}
		if named, missed, err = names.Mentioned(ctx, r, t.Channel, text); err != nil {
			return err
		}
		return s.charge(ctx, r, t, clamp(in.InputTokens)+clamp(in.OutputTokens))
	})
	if err != nil || !t.isRunning() {
		return api.Empty{}, err
	}
	if hasSteps(in.Progress) {
		t.setProgress(in.Progress)
	}
	text, _ = replyText(in, missed)
	reply := t.reply(text, named, outcome)
	for _, tag := range in.Attachments {
		reply.Tags = append(reply.Tags, tag)
	}
	_, err = s.commitInTurn(ctx, t, reply, func(tx *txn.Tx) error {
		if err := s.conclude(ctx, tx, t, reply.ID, outcome); err != nil || outcome == corrected {
			return err
		}
		return s.handOff(ctx, tx, t, reply, named, true)
	})
	if errors.Is(err, credential.ErrLostChannel) {
		return api.Empty{}, s.interrupt(ctx, c, t, outOfChannel)
	}
	if isEnded(err) {
		return api.Empty{}, nil // it was finished or stopped meanwhile
	}
	if isRejection(err) {
		return api.Empty{}, s.interrupt(ctx, c, t, undelivered)
	}
	if err == nil {
		s.showProgress(ctx, t, outcome.state())
		s.showQueued(ctx, t.Community, t.promptOf(reply))
		s.publishMetric(ctx, t, in)
	}
	return api.Empty{}, ignoreMoved(err)
}

// replyText returns the text of the reply for a result, and the turn's outcome. missed has the mentions that
// reach nobody. The text does not say whether such a user exists, which a guest in the thread must not learn.
func replyText(in api.TurnResult, missed []string) (text string, outcome notice) {
	var notes string
	if len(missed) > 0 {
		notes = "\n\n(Not in this channel, or not unique: `" + strings.Join(missed, "`, `") +
			"`. To reach them, add them and mention them again.)"
	}
	if in.Error != "" {
		outcome = failed
		notes += fmt.Sprintf("\n\nI could not finish: %.1000s", in.Error)
	} else if in.Yielded {
		outcome = corrected
		notes += "\n\n" + noticeTexts[corrected]
	}
	return withNotes(in.Text, notes), outcome
}

// withNotes appends notes to text, which it truncates so that both fit in a reply.
func withNotes(text, notes string) string {
	text = strings.ToValidUTF8(text[:min(len(text), maxReplyBytes-len(notes))], "")
	return strings.TrimLeft(text+notes, "\n")
}

// stopWithReply ends t with the reply that its harness has reported. The checks of any reply apply. As with any
// stopped turn, the approvals expire and no other agent is prompted.
func (s *Server) stopWithReply(ctx context.Context, c httpapi.Caller, t *turn) error {
	reply := t.reply(withNotes(t.Progress.Reply, "\n\n"+noticeTexts[stopped]), nil, stopped)
	_, err := s.commitInTurn(ctx, t, reply, func(tx *txn.Tx) error {
		record := audit.NewRecord(tx.Community, c.PubKey, tx.Event, audit.TurnStopped, t.object()) // tx.Actor is the agent
		tx.Effects.Audit = append(tx.Effects.Audit, commitlog.Attribute(record, origin.From(ctx)))
		if err := s.end(ctx, tx, t, stateEnded, stopped); err != nil {
			return err
		}
		return t.record(ctx, tx, reply.ID, stopped.state())
	})
	if err == nil {
		s.showProgress(ctx, t, stopped.state())
	}
	return err
}

// conclude ends t in the transaction that stores its reply.
func (s *Server) conclude(ctx context.Context, tx *txn.Tx, t *turn, reply nostr.ID, outcome notice) error {
	if outcome != corrected { // the correction may withdraw what the turn has asked for
		if err := tx.Run(ctx, "keep held events", sqlDetachApprovals(tx.Community, t.Credential)); err != nil {
			return err
		}
	}
	if err := s.end(ctx, tx, t, stateEnded, outcome); err != nil {
		return err
	}
	if err := t.record(ctx, tx, reply, outcome.state()); err != nil {
		return err
	}
	return tx.Run(ctx, "record outcome", sqlSetFailed(tx.Community, t.Agent, outcome == failed))
}
