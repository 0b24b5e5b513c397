// Package replay repeats the erasures and revocations that a restored database has lost. See package journal.
//
// "apiary restore" and "apiary journal" queue the acts in ingest.replays, and archive the community. The last act
// reopens it, so nobody gets back in before that, even if ingest starts later or crashes.
package replay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/personaldata"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// What moderators see in the list of bans. The journal does not have the original reasons.
const (
	repeatedReason = "repeated after a restore"
	replacedReason = "replaced before a restore; replace this key again, and then lift the ban"
)

var sqlWaiting = stmt.Query1[int, tenant.ID](`SELECT DISTINCT community_id FROM ingest.replays LIMIT $1`,
	stmt.Scans("replays"))

var sqlTakeNext = stmt.Query1[tenant.ID, []byte](`
DELETE FROM ingest.replays WHERE ctid = (
    SELECT ctid FROM ingest.replays WHERE community_id = $1 ORDER BY position LIMIT 1)
RETURNING act`, stmt.Uses("replays_position"))

var errUnknownAct = errors.New("this version of ingest does not know the act")

// Replayer is safe for concurrent use, also by multiple replicas.
type Replayer struct {
	DB           *events.Store
	Accounts     *account.Store
	PersonalData *personaldata.Server
}

// Step repeats the next act in each of up to limit communities, and returns the number of acts.
func (r Replayer) Step(ctx context.Context, limit int) (repeated int, failures error) {
	waiting, err := sqlWaiting(limit).All(ctx, r.DB.Pool)
	if err != nil {
		return 0, fmt.Errorf("find acts to repeat: %w", err)
	}
	for _, community := range waiting {
		_, err := r.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error { return r.next(ctx, tx) })
		switch {
		case err == nil:
			repeated++
		case !errors.Is(err, txn.ErrNoCommunity):
			failures = errors.Join(failures, err)
		}
	}
	return repeated, failures
}

func (r Replayer) next(ctx context.Context, tx *txn.Tx) error {
	var a journal.Act
	data, err := sqlTakeNext(tx.Community).One(ctx, tx.Conn)
	if errors.Is(err, pgx.ErrNoRows) { // another replica has finished
		return nil
	}
	if err == nil {
		err = json.Unmarshal(data, &a)
	}
	if err == nil {
		err = errUnknownAct
		if repeat, known := r.Repeaters()[a.Kind]; known {
			err = repeat(ctx, tx, a)
		}
	}
	if err != nil {
		return fmt.Errorf("repeat the act %q after a restore: %w", a.Kind, err)
	}
	return nil
}
