package events

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/services/ingest/internal/write/authstate"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Preview returns the verdict that an event would get now, and its channel. It stores nothing. The transaction must
// not have changed access, because the permissions that Preview reads are cached.
func (s *Store) Preview(
	ctx context.Context, tx *txn.Tx, ve *policy.ValidatedEvent,
) (policy.Verdict, policy.Channel, error) {
	var st policy.State
	b := &pgx.Batch{}
	authstate.Queue(b, &st, []*policy.ValidatedEvent{ve}, s.cache)
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return policy.Verdict{}, policy.Channel{}, fmt.Errorf("read state: %w", err)
	}
	return policy.Authorize(policy.ResolveTargets(ve, &st), &st), st.Channels[ve.ChannelKey()], nil
}
