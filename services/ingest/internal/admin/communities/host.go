package communities

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/declared"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type hostsRow struct {
	Host      string
	Community tenant.ID
	IsPrimary bool
}

// A host without a community is retired.
var sqlHosts = stmt.Query1[[]string, hostsRow](`
SELECT host, coalesce(community_id, 0) AS community, is_primary FROM ingest.community_hosts
WHERE host = ANY($1::text[])`, stmt.CrossesCommunities("community_hosts"))

var sqlCountHosts = stmt.Query1[tenant.ID, int](`
SELECT count(*) FROM ingest.community_hosts WHERE community_id = $1`, stmt.Uses("community_hosts_community"))

var sqlInsertAlias = stmt.Exec2[string, tenant.ID](`
INSERT INTO ingest.community_hosts (host, community_id) VALUES ($1, $2) ON CONFLICT DO NOTHING`)

var sqlSetPrimaryHost = stmt.Exec2[string, tenant.ID](`
UPDATE ingest.community_hosts SET is_primary = NOT is_primary
WHERE community_id = $2 AND is_primary IS DISTINCT FROM (host IS NOT DISTINCT FROM $1::text)`,
	stmt.ScansCommunity("community_hosts"))

var sqlRemoveAlias = stmt.Exec2[string, tenant.ID](`
DELETE FROM ingest.community_hosts WHERE host = $1 AND community_id = $2 AND NOT is_primary`)

var sqlReleaseHost = stmt.Exec1[string](`
DELETE FROM ingest.community_hosts WHERE host = $1 AND community_id IS NULL`,
	stmt.CrossesCommunities("community_hosts"))

// MaxHosts is the maximum number of hosts per community. Authentication compares the client's relay
// URL with each one.
const MaxHosts = 64

var (
	// ErrTooManyHosts means that the community already has MaxHosts hosts.
	ErrTooManyHosts = errors.New("too many hosts")
	// ErrPrimaryHost is returned for an attempt to remove a community's primary host.
	ErrPrimaryHost = errors.New("the primary host cannot be removed; rename the community first")
)

// HostError means that a host is unavailable.
type HostError struct {
	Host string
	// Retired is true if the host's community is deleted or being deleted. The host stays reserved
	// until it is released.
	Retired bool
	// InUse is true if ReleaseHost failed because the host's community still exists.
	InUse bool
}

// Error explains why the host is unavailable.
func (e *HostError) Error() string {
	if e.Retired {
		return e.Host + " belonged to a deleted community"
	}
	if e.InUse {
		return e.Host + " is still in use: delete its community and wait for the purge to finish"
	}
	return e.Host + " belongs to another community"
}

type hostRecord struct {
	community tenant.ID // 0 if the host is retired
	primary   bool
}

// lookUpHosts returns the records of the hosts that are in use or retired.
func (s *Store) lookUpHosts(ctx context.Context, hosts []string) (records map[string]hostRecord, err error) {
	err = s.db.Retry(ctx, func(conn *pgx.Conn) error {
		records = make(map[string]hostRecord, len(hosts))
		err = sqlHosts(hosts).Each(ctx, conn, func(row hostsRow) error {
			records[row.Host] = hostRecord{community: row.Community, primary: row.IsPrimary}
			return nil
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("look up hosts: %w", err)
	}
	return records, nil
}

// CommunityByHost returns the ID of a host's community, or txn.ErrNoCommunity.
func (s *Store) CommunityByHost(ctx context.Context, host string) (tenant.ID, error) {
	records, err := s.lookUpHosts(ctx, []string{host})
	if err != nil {
		return 0, err
	}
	if id := records[host].community; id != 0 {
		return id, nil
	}
	return 0, txn.ErrNoCommunity
}

// Host returns a host's community, or nil if it has none, and whether the host is retired.
func (s *Store) Host(ctx context.Context, host string) (c *Community, retired bool, err error) {
	records, err := s.lookUpHosts(ctx, []string{host})
	record, ok := records[host]
	if err != nil || !ok || record.community == 0 {
		return nil, ok, err
	}
	found, err := s.community(ctx, record.community)
	if errors.Is(err, txn.ErrNoCommunity) || (err == nil && found.Deleting) {
		return nil, true, nil
	}
	return &found, false, err
}

// AddHost adds an alias and reports whether it was new. It can return a *HostError and
// ErrTooManyHosts.
func (s *Store) AddHost(ctx context.Context, community tenant.ID, host string) (added bool, err error) {
	_, err = s.db.Modify(ctx, community, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) (err error) {
		added, err = addHost(ctx, tx, host)
		return err
	})
	return added && err == nil, err
}

// addHost is AddHost under the community lock.
func addHost(ctx context.Context, tx *txn.Tx, host string) (added bool, err error) {
	var hosts int
	if err := sqlCountHosts(tx.Community).Scan(ctx, tx.Conn, &hosts); err != nil {
		return false, fmt.Errorf("count hosts: %w", err)
	}
	tag, err := sqlInsertAlias(host, tx.Community).Exec(ctx, tx.Conn)
	switch {
	case err != nil:
		return false, fmt.Errorf("add host: %w", err)
	case tag.RowsAffected() > 0 && hosts >= MaxHosts:
		return false, ErrTooManyHosts
	case tag.RowsAffected() > 0:
		tx.Audit(audit.HostAdded, audit.Host(host))
		return true, nil
	}
	rows, err := sqlHosts([]string{host}).All(ctx, tx.Conn)
	switch {
	case err != nil:
		return false, fmt.Errorf("look up host: %w", err)
	case len(rows) == 0: // the host has just been removed from another community
		return false, &HostError{Host: host}
	case rows[0].Community != tx.Community:
		return false, &HostError{Host: host, Retired: rows[0].Community == 0}
	}
	return false, nil
}

// Renamer says who asks for a rename.
type Renamer int

const (
	// ByCommand may not rename a declared community, because the next declaration would undo that.
	ByCommand Renamer = iota
	// ByDeclaration may rename any community.
	ByDeclaration
)

// Rename makes host the primary host, and reports whether it was another one. It adds host if
// necessary, and keeps the previous primary host as an alias. It can return the errors of AddHost.
func (s *Store) Rename(ctx context.Context, community tenant.ID, host string, by Renamer) (renamed bool, err error) {
	_, err = s.db.Modify(ctx, community, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		parts, err := declared.Read(ctx, tx.Reader)
		if err != nil {
			return err
		}
		if _, err := addHost(ctx, tx, host); err != nil {
			return err
		}
		tag, err := sqlSetPrimaryHost(host, community).Exec(ctx, tx.Conn)
		renamed = tag.RowsAffected() > 0
		switch {
		case err != nil:
			return fmt.Errorf("set primary host: %w", err)
		case renamed && by == ByCommand && parts.Source != "":
			return declared.Refusal("host is declared; the relay's operator can change it in " + parts.Source)
		case renamed:
			tx.Audit(audit.CommunityUpdated, audit.Community().With("host", host))
		}
		return nil
	})
	return renamed && err == nil, err
}

// RemoveHost removes an alias. It bumps the ACL version so that gateways disregard stale lookups of
// the host. It returns ErrPrimaryHost for the primary host, and txn.ErrNoCommunity if the community
// does not have the host.
func (s *Store) RemoveHost(ctx context.Context, community tenant.ID, host string) error {
	records, err := s.lookUpHosts(ctx, []string{host})
	switch {
	case err != nil:
		return err
	case records[host].community != community:
		return txn.ErrNoCommunity
	case records[host].primary:
		return ErrPrimaryHost
	}
	_, err = s.db.Modify(ctx, community, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		if err := declared.Check(ctx, tx, declared.Alias(host)); err != nil {
			return err
		}
		tag, err := sqlRemoveAlias(host, community).Exec(ctx, tx.Conn)
		switch {
		case err != nil:
			return fmt.Errorf("remove host: %w", err)
		case tag.RowsAffected() == 0:
			return txn.ErrNoCommunity
		}
		tx.Audit(audit.HostRemoved, audit.Host(host))
		return tx.RevokeAll(ctx) // disconnects the clients that used this host
	})
	return err
}

// ReleaseHost makes a retired host available again and reports whether it was retired. It returns a
// *HostError if the host's community still exists.
func (s *Store) ReleaseHost(ctx context.Context, host string) (released bool, err error) {
	err = s.db.Transact(ctx, func(tx *txn.Tx) error {
		tag, err := sqlReleaseHost(host).Exec(ctx, tx.Conn)
		released = tag.RowsAffected() > 0
		if released {
			// The community no longer exists, so the record is relay-wide.
			tx.Actor = httpapi.CallerFrom(ctx).PubKey
			tx.Audit(audit.HostReleased, audit.Host(host))
		}
		return err
	})
	if err != nil {
		return false, fmt.Errorf("release host: %w", err)
	}
	if released {
		return true, nil
	}
	if _, err := s.CommunityByHost(ctx, host); !errors.Is(err, txn.ErrNoCommunity) {
		if err == nil {
			err = &HostError{Host: host, InUse: true}
		}
		return false, err
	}
	return false, nil
}
