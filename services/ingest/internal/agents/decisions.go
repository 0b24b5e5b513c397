package agents

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/origin"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// decide records the decision of tx.Actor on an approval, which Work then applies.
func (s *Server) decide(
	ctx context.Context, tx *txn.Tx, ref nostr.ID, outcome api.RunStatus,
) (o audit.Object, v policy.Verdict, err error) {
	var id, h, status string
	var isOwner bool
	err = tx.Conn.QueryRow(ctx, sqlVisibleApproval, tx.Community, ref[:], tx.Actor[:]).Scan(&id, &h, &status, &isOwner)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return o, policy.Invalid("approval not found"), nil
	case err != nil:
		return o, v, fmt.Errorf("read approval: %w", err)
	case !isOwner:
		return o, policy.Restricted("only the agent's owner can decide this").WithCode(errcode.ApproverRequired), nil
	case status != pending:
		return o, policy.Invalid("approval already " + status), nil
	}
	tx.Effects.Committed = append(tx.Effects.Committed, s.Due.Fire)
	return audit.Object{Type: "turn", ID: id}.In(h), policy.Response(map[string]any{"status": outcome}),
		tx.Exec(ctx, "record decision", sqlDecide, tx.Community, ref[:], outcome)
}

// decided is a row of sqlDecided.
type decided struct {
	Ref, Agent, Owner, Thread []byte
	H                         string
	Event                     []byte
	Destination               int64
	Private                   bool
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
		tag, err := tx.Conn.Exec(ctx, sqlSettle, community, d.Ref, outcome, result)
		if err == nil && tag.RowsAffected() == 0 {
			return errMoved
		}
		return err
	}
	limits := s.Limits
	limits.Skew = 0 // hold has checked its time
	committed := false
	ctx = origin.With(ctx, credential.TurnOrigin(d.Origin, d.Turn, d.Asker, nostr.PubKey(d.Agent)))
	result, err := s.commit(ctx, community, nostr.PubKey(d.Agent), ev, limits, func(tx *txn.Tx, v policy.Verdict) error {
		if !d.matchesDestination(tx, ev) {
			return errDestinationChanged
		}
		committed = true
		return record(tx, granted, v.Message)
	})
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
		tag, err := tx.Conn.Exec(ctx, sqlAnnounce, community, d.Ref, d.Outcome, d.Stored)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
		s.notify(tx, nostr.PubKey(d.Agent))
		tx.Effects.Committed = append(tx.Effects.Committed, func() {
			s.Approvals.Add(ctx, 1, metric.WithAttributes(attribute.String("status", d.Outcome)))
		})
		if ch, err := channel.Load(ctx, tx, d.H, nostr.PubKey{}); err != nil || !ch.Exists {
			return err
		}
		// Expiry is announced as a denial, as for workflows.
		draft := txn.Draft{Kind: nostr.KindApprovalDenied, Channel: d.H, Tags: nostr.Tags{
			{"d", hex.EncodeToString(d.Ref)}, {"h", d.H}, {"e", hex.EncodeToString(d.Thread)},
		}}
		content := map[string]string{"status": d.Outcome, "agent": hex.EncodeToString(d.Agent)}
		if d.Stored != pending {
			content["approver"] = hex.EncodeToString(d.Owner)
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
