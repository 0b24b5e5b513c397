package txn

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

// Journal records acts and reversals that no audit record describes fully. See package journal.
func (tx *Tx) Journal(ctx context.Context, acts ...journal.Act) error {
	return tx.Run(ctx, "write journal", commitlog.Journal(tx.Community, acts...))
}
