package agents

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// isWaiting is true if the latest attempt of turn t has an approval that nobody has decided.
	isWaiting = `EXISTS (SELECT FROM ingest.turn_approvals card
    WHERE card.community_id = t.community_id AND card.agent = t.agent AND card.prompt = t.prompt AND card.turn = t.id
        AND card.decision = 'pending' AND card.expires_at > now() OFFSET 0)`

	// isOnline is true if the harness of hosted agent a has made a request lately.
	isOnline = `a.seen_at > now() - interval '1 minute'`
)

var (
	// sqlVisibleChannel returns the key of channel $2 if user $3 can read it.
	sqlVisibleChannel = stmt.Query3[tenant.ID, string, nostr.PubKey, int64](`
SELECT ch.id FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.h = $2
    AND ` + access.Admitted("$1", "$3") + ` AND ` + access.SeesChannel("$1", "ch", "$3"))

	// sqlSaveProgress skips an unchanged snapshot, which a harness repeats every second.
	sqlSaveProgress = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.turns SET progress = $3::text::json
WHERE community_id = $1 AND id = $2 AND state IS NOT DISTINCT FROM 'open' AND progress::text <> $3`)

	// sqlStillSeen keeps an agent online whose harness is too busy to ask for another turn.
	sqlStillSeen = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.hosted_agents SET seen_at = now()
WHERE community_id = $1 AND pubkey = $2 AND seen_at < now() - interval '20 seconds'`)
)

// sqlUnfinished returns the unfinished turns of channel $2. Unless $3 is empty, it returns those of that thread.
var sqlUnfinished = stmt.Query3[tenant.ID, int64, []byte, *turn](
	selectTurns+`t.channel_id = $2 AND t.state = 'open' AND $3::bytea IN ('', t.thread)
ORDER BY t.created_at LIMIT 100`,
	stmt.Uses("turns_channel", "turn_approvals_turn"))

// unfinished returns the unfinished turns of a thread, or of the whole channel if thread is zero, to show there.
func unfinished(ctx context.Context, r txn.Reader, channel int64, thread nostr.ID) ([]*turn, error) {
	list, err := sqlUnfinished(r.Community, channel, api.IDBytes(thread)).All(ctx, r.Conn)
	for _, t := range list {
		if err := t.withholdLostSteps(ctx, r); err != nil {
			return nil, err
		}
	}
	return list, err
}

// openState returns the state of an unfinished turn, as people see it.
func (t *turn) openState() string {
	switch {
	case t.Leased && t.Waiting:
		return api.TurnWaiting
	case t.Leased:
		return api.TurnWorking
	case t.Online:
		return api.TurnQueued
	}
	return api.TurnOffline
}

// status describes t to the readers of its thread.
func (t *turn) status(state string) api.TurnStatus {
	return api.TurnStatus{
		Turn: t.Credential, Agent: t.Agent, Asker: t.Asker, Owner: t.Owner, Thread: t.Thread, Prompt: t.ID,
		State: state, Attempts: t.Attempts, TurnProgress: t.Progress.WithoutOutput(),
	}
}

// setProgress applies a snapshot of t's latest attempt. The tool calls of earlier attempts stay in front.
func (t *turn) setProgress(snapshot api.TurnProgress) {
	snapshot.Tools = slices.Concat(t.Earlier.Tools, snapshot.Tools)
	snapshot.Omitted += t.Earlier.Omitted
	t.Progress = snapshot.Trim()
}

// saveProgress stores a snapshot of t. The caller must have checked that t has lost no channel.
func (t *turn) saveProgress(ctx context.Context, r txn.Reader, snapshot api.TurnProgress) error {
	t.setProgress(snapshot)
	t.Progress.Reply = withNotes(snapshot.Reply, "")
	if _, err := sqlStillSeen(r.Community, t.Agent).Exec(ctx, r.Conn); err != nil {
		return err
	}
	_, err := sqlSaveProgress(r.Community, t.Credential, encode(t.Progress)).Exec(ctx, r.Conn)
	return err
}

func hasSteps(p api.TurnProgress) bool { return len(p.Plan)+len(p.Tools) > 0 }

// tagSteps summarizes t's record on its reply, so that clients need not load the record to show a failure.
func (t *turn) tagSteps(reply *nostr.Event, state string) {
	if !hasSteps(t.Progress) {
		return
	}
	failures := 0
	for _, step := range t.Progress.Tools {
		if step.Status == api.StepFailed {
			failures++
		}
	}
	calls := t.Progress.Omitted + len(t.Progress.Tools)
	reply.Tags = append(reply.Tags, nostr.Tag{kind.StepsTag, state, strconv.Itoa(calls), strconv.Itoa(failures)})
}

// showProgress sends a snapshot of t to its channel's readers. Clients repair a lost one with api.ListTurns.
func (s *Server) showProgress(ctx context.Context, t *turn, state string) policy.Verdict {
	if t.H == "" {
		return policy.NotChannelMember
	}
	status := t.status(state)
	if state != t.openState() {
		status.TurnProgress = api.TurnProgress{}
	}
	_, err := s.publish(ctx, t.Agent, signer.Write{Community: t.Community, Event: &nostr.Event{
		Kind: nostr.KindTurnProgress, CreatedAt: time.Now().Unix(), Content: encode(status),
		Tags: nostr.Tags{{"h", t.H}, {"e", t.Thread.String()}},
	}})
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok {
		return rejected.Verdict
	} else if err != nil {
		return policy.Undelivered
	}
	return policy.Verdict{}
}

// showQueued announces the turns of p's message that no harness is working on. It is best effort.
func (s *Server) showQueued(ctx context.Context, community tenant.ID, p prompt) {
	var list []*turn
	_ = s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) (err error) {
		list, err = unfinished(ctx, r, p.Channel, p.Thread)
		return err
	})
	for _, t := range list {
		if t.ID == p.ID && !t.Leased {
			s.showProgress(ctx, t, t.openState())
		}
	}
}

func (s *Server) listTurns(ctx context.Context, c httpapi.Caller, in api.TurnQuery) (api.TurnList, error) {
	var list []*turn
	err := s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		channel, err := sqlVisibleChannel(r.Community, in.Channel, c.PubKey).One(ctx, r.Conn)
		if errors.Is(err, pgx.ErrNoRows) {
			return fault.New(fault.NotFound, "channel not found")
		}
		if err != nil {
			return err
		}
		list, err = unfinished(ctx, r, channel, in.Thread)
		return err
	})
	out := api.TurnList{Turns: []api.TurnStatus{}}
	for _, t := range list {
		if t.Stored || t.Leased { // deleting a prompt cancels a turn that waits
			out.Turns = append(out.Turns, t.status(t.openState()))
		}
	}
	return out, err
}
