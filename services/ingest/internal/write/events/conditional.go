package events

import (
	"context"
	"errors"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// CommitWith stores one event, and fn's changes, in one transaction. fn runs under the community lock once
// the event is accepted, and can be called again after a conflict. It can emit only events that replace nothing
// and are no replies. Nothing is stored unless the verdict is accepted and the error is nil. The event must not be a
// deletion or a vanish request.
func (s *Store) CommitWith(
	ctx context.Context, ve *policy.ValidatedEvent, fn func(*txn.Tx, policy.Verdict) error,
) (policy.Verdict, error) {
	var t *transaction
	err := s.withSlot(ctx, func(conn *pgx.Conn) error {
		t = s.newTransaction([]*policy.ValidatedEvent{ve})
		e := t.entries[0]
		if err := t.authorize(ctx, conn); err != nil {
			return err
		}
		if err := t.execute(ctx, conn); err != nil || !e.verdict.Accepted() {
			return err
		}
		if err := t.reserve(ctx, conn); err != nil || !e.verdict.Accepted() {
			return err
		}
		tx := t.newTx(conn)
		tx.Community = ve.Community
		tx.Actor = ve.Actor()
		tx.Origin = ve.Origin
		if err := fn(tx, e.verdict); err != nil {
			return err
		}
		if slices.ContainsFunc(tx.Effects.Drafts, needsReservation) {
			return errors.New("commit event: its companion must not emit replies or replaceable events")
		}
		if err := t.applyEffects(ctx, tx, "", policy.MaxEmitBytes); err != nil {
			return err
		}
		return t.write(ctx, conn)
	})
	if err != nil {
		return policy.Verdict{}, err
	}
	t.announce(ctx)
	return t.result(1).Verdicts[0], nil
}

func needsReservation(d txn.Draft) bool { return !d.Kind.IsRegular() && !d.Once || !d.Thread.IsZero() }
