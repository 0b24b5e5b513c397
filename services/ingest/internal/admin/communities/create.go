package communities

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// The ID is the time in microseconds. A sequence would be rewound by a restore or a failover, and a new
// community would inherit the subscriptions, cached grants and blobs of a lost one.
var sqlInsertCommunity = stmt.Query3[string, string, api.Access, tenant.ID](`
INSERT INTO ingest.communities (id, name, description, access) OVERRIDING SYSTEM VALUE
VALUES ((extract(epoch FROM clock_timestamp()) * 1000000)::bigint, $1, $2, $3) RETURNING id`)

// The first host is the primary one. A conflict means that a concurrent call took a host.
var sqlInsertHosts = stmt.Exec2[[]string, tenant.ID](`
INSERT INTO ingest.community_hosts (host, community_id, is_primary)
SELECT q.host, $2, q.n = 1 FROM unnest($1::text[]) WITH ORDINALITY AS q (host, n)
ON CONFLICT DO NOTHING`)

var (
	// ErrCommunityExists means that the host already has a community.
	ErrCommunityExists = errors.New("community already exists")

	errHostTaken = errors.New("host taken concurrently")
)

// Existing selects what CreateCommunity does if the host already has a community.
type Existing int

const (
	// KeepExisting returns the community unchanged.
	KeepExisting Existing = iota
	// RejectExisting returns ErrCommunityExists.
	RejectExisting
	// RotateOwner transfers the community to Spec.Owner and demotes the previous owner to admin.
	RotateOwner
)

// Spec describes a community to create.
type Spec struct {
	Host              string
	Aliases           []string
	Name, Description string
	Access            api.Access
	// Owner, if not nil, becomes the first member.
	Owner    *nostr.PubKey
	Existing Existing
}

// hosts returns the distinct hosts, primary first.
func (c *Spec) hosts() []string {
	hosts := []string{c.Host}
	for _, alias := range c.Aliases {
		if !slices.Contains(hosts, alias) {
			hosts = append(hosts, alias)
		}
	}
	return hosts
}

// CreateResult is the result of CreateCommunity.
type CreateResult struct {
	Community
	// Created is false if the community already existed.
	Created bool
	// Differences names the attributes in which an existing community differs from the Spec.
	Differences []string
}

// CreateCommunity creates a community, or handles an existing one according to c.Existing. It can
// return ErrCommunityExists, a *HostError, an *OwnerQuotaError and, with RotateOwner, the errors of
// TransferCommunity.
func (s *Store) CreateCommunity(ctx context.Context, c Spec) (CreateResult, error) {
	hosts := c.hosts()
	for {
		records, err := s.lookUpHosts(ctx, hosts)
		if err != nil {
			return CreateResult{}, err
		}
		if record, ok := records[c.Host]; ok && record.community != 0 {
			return s.reconcile(ctx, record.community, c)
		}
		for _, host := range hosts {
			if record, ok := records[host]; ok {
				return CreateResult{}, &HostError{Host: host, Retired: record.community == 0}
			}
		}
		id, err := s.insertCommunity(ctx, c, hosts)
		switch {
		case errors.Is(err, errHostTaken): // the next lookup will find it
		case err != nil:
			return CreateResult{}, fmt.Errorf("create community: %w", err)
		default:
			found, err := s.community(ctx, id)
			return CreateResult{Community: found, Created: true}, err
		}
	}
}

func (s *Store) insertCommunity(ctx context.Context, c Spec, hosts []string) (id tenant.ID, err error) {
	err = s.db.Transact(ctx, func(tx *txn.Tx) error {
		if c.Owner != nil {
			if err := s.checkOwnerQuota(ctx, tx, *c.Owner); err != nil {
				return err
			}
		}
		if err := sqlInsertCommunity(c.Name, c.Description, c.Access).Scan(ctx, tx.Conn, &id); err != nil {
			return err
		}
		tag, err := sqlInsertHosts(hosts, id).Exec(ctx, tx.Conn)
		switch {
		case err != nil:
			return err
		case tag.RowsAffected() < int64(len(hosts)):
			return errHostTaken
		}
		if err := tx.Enter(ctx, id); err != nil {
			return err
		}
		tx.Actor = httpapi.CallerFrom(ctx).PubKey
		tx.Audit(audit.CommunityCreated,
			audit.Community().With("hosts", strings.Join(hosts, ",")).With("access", string(c.Access)))
		if c.Owner == nil {
			return nil
		}
		tx.Audit(audit.MemberAdded, audit.User(*c.Owner).With("role", string(policy.RoleOwner)))
		_, err = membership.Upsert(ctx, tx, *c.Owner, policy.RoleOwner)
		return err
	})
	return id, err
}

// reconcile applies c.Existing to an existing community and reports how it differs from c.
func (s *Store) reconcile(ctx context.Context, id tenant.ID, c Spec) (CreateResult, error) {
	if c.Existing == RejectExisting {
		return CreateResult{}, ErrCommunityExists
	}
	epoch, err := s.db.Epoch(ctx)
	if err != nil {
		return CreateResult{}, err
	}
	if c.Existing == RotateOwner && c.Owner != nil {
		_, err := s.transfer(ctx, id, *c.Owner, nil, policy.RoleAdmin)
		if err != nil && !errors.Is(err, txn.ErrNoCommunity) { // reported as a retired host below
			return CreateResult{}, err
		}
	}
	found, err := s.community(ctx, id)
	switch {
	case errors.Is(err, txn.ErrNoCommunity), err == nil && found.Deleting:
		return CreateResult{}, &HostError{Host: c.Host, Retired: true}
	case err != nil:
		return CreateResult{}, err
	}
	result := CreateResult{Community: found}
	differs := func(attribute string, different bool) {
		if different {
			result.Differences = append(result.Differences, attribute)
		}
	}
	differs("name", found.Name != c.Name)
	differs("description", found.Description != c.Description)
	differs("access", found.Access != c.Access)
	differs("aliases", slices.ContainsFunc(c.hosts(), func(h string) bool { return !slices.Contains(found.Hosts, h) }))
	differs("archived", found.Archived != nil)
	if c.Owner != nil {
		owns, err := s.owns(ctx, id, *c.Owner)
		if err != nil {
			return CreateResult{}, err
		}
		differs("owner", !owns)
		if owns {
			result.Owner = c.Owner
		}
	}
	return result, postgres.AwaitReplication(ctx, s.db.Pool, epoch)
}
