package personaldata

import (
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// RepeatErasure repeats an erasure that the database has lost, without the ban that came with it. Under a legal
// hold, it only removes the person.
func (s *Server) RepeatErasure(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	keys, err := keysOf(ctx, tx.Reader, key)
	if err != nil {
		return err
	}
	if err := membership.RevokeWithAgents(ctx, tx, keys[0]); err != nil {
		return err
	}
	switch err := refuseUnderHold(ctx, tx.Reader); {
	case errors.Is(err, errHeld):
		tx.Audit(audit.MemberRemoved, audit.User(keys[0]))
		return membership.Remove(ctx, tx, keys[0])
	case err != nil:
		return err
	}
	return s.erase(ctx, tx, keys)
}

// RepeatVanishing repeats a request to vanish that the database has lost, unless there is a legal hold.
func (s *Server) RepeatVanishing(ctx context.Context, tx *txn.Tx, key nostr.PubKey, until int64) error {
	switch err := refuseUnderHold(ctx, tx.Reader); {
	case errors.Is(err, errHeld):
		return nil
	case err != nil:
		return err
	}
	tx.Audit(audit.UserVanished, audit.User(key))
	tx.RecheckSessions(key)
	tx.Effects.Committed = append(tx.Effects.Committed, s.Wake)
	return s.DB.VanishUntil(ctx, tx, key, until)
}
