package agents

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/signer"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlDecide = stmt.Exec3[tenant.ID, nostr.ID, api.RunStatus](`
UPDATE ingest.turn_approvals SET decision = $3 WHERE community_id = $1 AND ref = $2`)

type settleArgs struct {
	Community       tenant.ID
	Ref             nostr.ID
	Outcome, Result string
}

var sqlSettle = stmt.Exec[settleArgs](`
UPDATE ingest.turn_approvals SET decision = @outcome, result = @result, event = NULL
WHERE community_id = @community AND ref = @ref AND decision = 'granted' AND event IS NOT NULL`)

type announceArgs struct {
	Community tenant.ID
	decided
}

var sqlAnnounce = stmt.Exec[announceArgs](`
UPDATE ingest.turn_approvals SET status = @outcome, decision = @outcome, event = NULL
WHERE community_id = @community AND ref = @ref AND status = 'pending' AND decision = @stored`)

var (
	// keepsAsker is true while the asker of approval t's turn may still prompt the agent there (P12).
	keepsAsker = `EXISTS (SELECT FROM ingest.turns_by_key(t.community_id, t.agent, t.prompt) AS asking
    WHERE ` + credential.KeepsAsker("t.community_id", "asking") + `)`

	// decision is the decision on approval t, taking expiry into account.
	decision = `CASE WHEN t.decision = 'pending' AND (t.expires_at <= now() OR NOT t.detached AND NOT ` +
		isLeased("t.turn") + ` OR NOT ` + keepsAsker + `) THEN 'expired' ELSE t.decision END`

	fromApprovals = `
FROM ingest.turn_approvals t
CROSS JOIN ingest.turns_by_key(t.community_id, t.agent, t.prompt) AS turn
LEFT JOIN ingest.channels_by_id(t.community_id, turn.channel_id) AS ch ON true
WHERE t.community_id = $1 AND `
)

var sqlKeepsAsker = stmt.Query2[tenant.ID, nostr.ID, bool](`
SELECT EXISTS (SELECT FROM ingest.turn_approvals t WHERE t.community_id = $1 AND t.ref = $2 AND ` + keepsAsker + `)`)

type visibleApproval struct {
	Turn, H, Status string
	IsOwner         bool
}

// sqlVisibleApproval reads an approval that user $3 can see.
var sqlVisibleApproval = stmt.Query3[tenant.ID, nostr.ID, nostr.PubKey, visibleApproval](`
SELECT t.turn, ch.h, ` + decision + ` AS status,
    ` + access.Owns("$1", "$3", "t.agent") + ` AS is_owner` + fromApprovals + `t.ref = $2
    AND ch.id IS NOT NULL AND ` + access.SeesChannel("$1", "ch", "$3"))

var sqlDecided = stmt.Query2[tenant.ID, int, decided](`
SELECT t.ref, t.agent, `+access.OwnerOf("$1", "t.agent")+` AS owner, turn.thread, coalesce(ch.h, '') AS h, t.event,
    t.destination, t.destination_private AS private, turn.origin, turn.asker, t.turn,
    t.decision AS stored, `+decision+` AS outcome,
    t.result`+fromApprovals+`t.status = 'pending' AND `+decision+` <> 'pending'
LIMIT $2`,
	stmt.Uses("turn_approvals_pending"))

// decide records the decision of tx.Actor on an approval, which Work then applies.
func (s *Server) decide(
	ctx context.Context, tx *txn.Tx, ref nostr.ID, outcome api.RunStatus,
) (o audit.Object, v policy.Verdict, err error) {
	found, err := sqlVisibleApproval(tx.Community, ref, tx.Actor).One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return o, policy.Invalid("approval not found"), nil
	case err != nil:
		return o, v, fmt.Errorf("read approval: %w", err)
	case !found.IsOwner:
		return o, policy.Restricted("only the agent's owner can decide this").WithCode(errcode.ApproverRequired), nil
	case found.Status != pending:
		return o, policy.Invalid("approval already " + found.Status).WithCode(errcode.AlreadyDecided), nil
	}
	tx.Effects.Committed = append(tx.Effects.Committed, s.Due.Fire)
	return audit.Object{Type: "turn", ID: found.Turn}.In(found.H), policy.Response(map[string]any{"status": outcome}),
		tx.Run(ctx, "record decision", sqlDecide(tx.Community, ref, outcome))
}

// decided is a row of sqlDecided.
type decided struct {
	Ref, Thread  nostr.ID
	Agent, Owner nostr.PubKey
	H            string
	Event        []byte
	Destination  int64
	Private      bool
	// Origin is that of the prompt of the turn with the ID Turn.
	Origin origin.Origin
	Asker  nostr.PubKey
	Turn   string
	// Stored is the decision in the row, and Outcome also reflects expiry.
	Stored, Outcome, Result string
}

// matchesDestination reports whether tx commits ev to the channel that the card described. The ID of a deleted
// channel can be given to another.
func (d *decided) matchesDestination(tx *txn.Tx, ev *nostr.Event) bool {
	h, ok := ev.Tags.First("h")
	if !ok {
		return true
	}
	ch := tx.State.Channels[policy.ChannelKey{Community: tx.Community, H: h}]
	return ch.ID == d.Destination && (ch.Private || !d.Private)
}

// apply commits a granted event, exactly as it was held. If the relay rejects it, the approval is denied.
func (s *Server) apply(ctx context.Context, community tenant.ID, d *decided) error {
	ev, err := wire.DecodeEvent(d.Event, wire.Limits{})
	if err != nil {
		return fmt.Errorf("decode held event: %w", err)
	}
	record := func(tx *txn.Tx, outcome, result string) error {
		args := settleArgs{Community: community, Ref: d.Ref, Outcome: outcome, Result: result}
		tag, err := sqlSettle(args).Exec(ctx, tx.Conn)
		if err == nil && tag.RowsAffected() == 0 {
			return errMoved
		}
		return err
	}
	committed := false
	ctx = origin.With(ctx, credential.TurnOrigin(d.Origin, d.Turn, d.Asker, d.Agent))
	with := func(tx *txn.Tx, v policy.Verdict) error {
		if !d.matchesDestination(tx, ev) {
			return errDestinationChanged
		}
		if keeps, err := sqlKeepsAsker(community, d.Ref).One(ctx, tx.Conn); !keeps {
			return cmp.Or(err, error(errAskerLeft))
		}
		committed = true
		return record(tx, granted, v.Message)
	}
	// hold has checked the event's time.
	result, err := s.publish(ctx, d.Agent, signer.Write{Community: community, Event: ev, AnyAge: true, With: with})
	outcome := granted
	switch {
	case isRejection(err):
		outcome = denied
		result = "The owner approved it, but the relay rejected it: " + fault.Message(err)
	case err != nil, committed:
		return err
	}
	_, err = s.DB.ModifyActive(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
		return record(tx, outcome, result)
	})
	return err
}

// announce closes the card of an approval that has nothing left to apply.
func (s *Server) announce(ctx context.Context, community tenant.ID, d *decided) error {
	_, err := s.DB.ModifyActive(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
		tag, err := sqlAnnounce(announceArgs{Community: community, decided: *d}).Exec(ctx, tx.Conn)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
		s.notify(tx, d.Agent)
		tx.Effects.Committed = append(tx.Effects.Committed, func() {
			s.Approvals.Add(ctx, 1, metric.WithAttributes(attribute.String("status", d.Outcome)))
		})
		if ch, err := channel.Load(ctx, tx, d.H, nostr.PubKey{}); err != nil || !ch.Exists {
			return err
		}
		// Expiry is announced as a denial, as for workflows.
		draft := txn.Draft{Kind: nostr.KindApprovalDenied, Channel: d.H, Tags: nostr.Tags{
			{"d", d.Ref.String()}, {"h", d.H}, {"e", d.Thread.String()},
		}}
		content := map[string]string{"status": d.Outcome, "agent": d.Agent.String()}
		if d.Stored != pending {
			content["approver"] = d.Owner.String()
		}
		switch d.Outcome {
		case granted:
			draft.Kind = nostr.KindApprovalGranted
		case denied:
			content["note"] = d.Result
		}
		draft.Content = encode(content)
		tx.Emit(draft)
		return nil
	})
	return err
}
