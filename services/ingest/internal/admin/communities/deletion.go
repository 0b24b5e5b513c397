package communities

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type deletionRow struct {
	RequestID   string
	CommunityID tenant.ID
	UUID        string
	Owner       nostr.PubKey
	Hosts       []string
	RequestedAt time.Time
	Started     bool
	Removed     int64
	Finished    bool
}

var sqlDeletion = stmt.Query2[string, tenant.ID, deletionRow](`
SELECT request_id, community_id, uuid::text, owner, hosts, requested_at, lease_until > '-infinity' AS started, removed,
    finished_at IS NOT NULL
        AND NOT EXISTS (SELECT FROM commitlog.purges p WHERE p.community_id = d.community_id
            AND p.pubkey IS NULL) AS finished
FROM (
    SELECT * FROM ingest.community_deletions WHERE request_id = $1
    UNION ALL SELECT * FROM ingest.community_deletions WHERE community_id = $2
) AS d
ORDER BY request_id = $1 DESC LIMIT 1`, stmt.Uses("purges_community"),
	stmt.CrossesCommunities("community_deletions", "purges"))

var sqlRequestDeletion = stmt.Exec3[string, tenant.ID, nostr.PubKey](`
INSERT INTO ingest.community_deletions (request_id, community_id, uuid, owner, hosts)
SELECT $1, c.id, c.uuid, $3,
    ARRAY(SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = c.id ORDER BY h.is_primary DESC, h.host)
FROM ingest.communities c WHERE c.id = $2
ON CONFLICT DO NOTHING`, stmt.Uses("community_hosts_community"))

// sqlBeginDeletion changes nothing under a legal hold, unless another cell has the community and its
// records.
var sqlBeginDeletion = stmt.Exec1[tenant.ID](`
UPDATE ingest.communities SET deleting_at = now()
WHERE id = $1
    AND (NOT legal_hold OR EXISTS (SELECT FROM commitlog.departures WHERE community_id = $1 AND state = 'moved'))`)

var (
	// ErrNotArchived means that the community must be archived before it is deleted.
	ErrNotArchived = errors.New("the community is not archived")
	// ErrHeld means that a legal hold prevents the deletion.
	ErrHeld = errors.New("the community is under a legal hold")
	// ErrDeletionConflict means that the deletion has a different request ID, or that the ID belongs
	// to another deletion.
	ErrDeletionConflict = errors.New("conflicting deletion request ID")
)

// Deletion is the progress of a community's deletion.
type Deletion struct {
	RequestID string
	community tenant.ID
	// UUID and Hosts identify the community.
	UUID  string
	Hosts []string
	// Owner requested the deletion at time Requested.
	Owner     nostr.PubKey
	Requested time.Time
	// Started and Finished track the purge. Finished requires an acknowledgment from every service.
	Started, Finished bool
	// Removed is the number of rows purged so far.
	Removed uint64
}

// Host returns the community's primary host.
func (d *Deletion) Host() string { return primaryHost(d.Hosts) }

// matches reports whether d is for the community identified by ref. id is the community that ref
// resolves to now, or 0. It takes precedence because a released host can belong to a new community.
func (d *Deletion) matches(ref Ref, id tenant.ID) bool {
	if id != 0 {
		return d.community == id
	}
	if ref.UUID != "" {
		return d.UUID == ref.UUID
	}
	return slices.Contains(d.Hosts, ref.Host)
}

// DeleteCommunity marks an archived community for deletion; PurgeCommunity does the work. Repeating
// the call with the same request ID returns the progress, even after completion. It can return
// ErrNotArchived, ErrHeld, ErrDeletionConflict and txn.ErrNoCommunity, which also covers a wrong owner.
func (s *Store) DeleteCommunity(
	ctx context.Context, ref Ref, owner nostr.PubKey, requestID string,
) (Deletion, error) {
	epoch, err := s.db.Epoch(ctx)
	if err != nil {
		return Deletion{}, err
	}
	for {
		id, err := s.Find(ctx, ref)
		if err != nil && !errors.Is(err, txn.ErrNoCommunity) {
			return Deletion{}, err
		}
		switch d, ok, err := s.deletion(ctx, requestID, id); {
		case err != nil:
			return Deletion{}, err
		case ok && d.matches(ref, id) && d.Owner != owner:
			return Deletion{}, txn.ErrNoCommunity
		case ok && d.matches(ref, id) && d.RequestID == requestID:
			return d, postgres.AwaitReplication(ctx, s.db.Pool, epoch)
		case ok:
			return Deletion{}, ErrDeletionConflict
		case id == 0:
			return Deletion{}, txn.ErrNoCommunity
		}
		if err := s.requestDeletion(ctx, id, owner, requestID); err != nil && !errors.Is(err, txn.ErrConflict) {
			return Deletion{}, err
		}
	}
}

// deletion looks up a deletion by request ID, or else by community.
func (s *Store) deletion(ctx context.Context, requestID string, community tenant.ID) (d Deletion, ok bool, err error) {
	err = s.db.Retry(ctx, func(conn *pgx.Conn) error {
		row, err := sqlDeletion(requestID, community).One(ctx, conn)
		d.RequestID = row.RequestID
		d.community = row.CommunityID
		d.UUID = row.UUID
		d.Hosts = row.Hosts
		d.Requested = row.RequestedAt
		d.Started = row.Started
		d.Finished = row.Finished
		if err == nil {
			d.Owner = row.Owner
			d.Removed = uint64(row.Removed)
		}
		return err
	})
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return Deletion{}, false, nil
	case err != nil:
		return Deletion{}, false, fmt.Errorf("look up deletion: %w", err)
	}
	return d, true, nil
}

// requestDeletion records the deletion. It returns txn.ErrConflict if a concurrent call took the
// community or the request ID.
func (s *Store) requestDeletion(ctx context.Context, id tenant.ID, owner nostr.PubKey, requestID string) error {
	_, err := s.db.Modify(ctx, id, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		if err := requireOwner(ctx, tx, &owner); err != nil {
			return err
		}
		if !tx.CommunityState().Archived {
			return ErrNotArchived
		}
		tag, err := sqlRequestDeletion(requestID, id, owner).Exec(ctx, tx.Conn)
		switch {
		case err != nil:
			return fmt.Errorf("request deletion: %w", err)
		case tag.RowsAffected() == 0:
			return txn.ErrConflict
		}
		switch tag, err := sqlBeginDeletion(id).Exec(ctx, tx.Conn); {
		case err != nil:
			return fmt.Errorf("request deletion: %w", err)
		case tag.RowsAffected() == 0:
			return ErrHeld
		}
		tx.Audit(audit.CommunityDeleted, audit.Community().With("owner", owner.String()))
		return tx.BumpACL(ctx)
	})
	if errors.Is(err, txn.ErrNoCommunity) {
		if _, ok, lookupErr := s.deletion(ctx, requestID, id); lookupErr != nil || ok {
			return errors.Join(txn.ErrConflict, lookupErr)
		}
	}
	return err
}
