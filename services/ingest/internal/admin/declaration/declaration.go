// Package declaration makes communities match the operator's declaration.
//
// A community's settings, provider and declared parts change in one transaction under its lock. Its creation
// and its hosts come first, and are harmless alone, so repeating a failed call completes it.
//
// A conflict with stored data affects only its own community, which gets as much of its entry as it
// can take. For example, a community whose new alias is taken is still closed if its entry says so.
// The relay stores the conflict, and raises an alert until the next call.
//
// One call applies the whole declaration, for the chart's Job, the all-in-one and the CLI alike.
// The replicas do not read it themselves, so an old replica cannot undo a change during a rollout,
// and only the Job mounts the OIDC client secret. The call writes only the differences.
//
// A declaration never removes anything. A setting that is dropped from it keeps its value, and
// becomes editable again. It does not unarchive a community, restore a deleted hostname, or reopen
// a community whose access policy it did not already control.
//
// Only the operator can name the groups and verified addresses that make someone an owner, so the
// provider's administrators can make themselves owners. Claims demote only the owners whom they
// appointed. The last owner is not protected from that, because the provider or the declaration can
// always name another.
package declaration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/oidc"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/declared"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const hasMoved = `EXISTS (SELECT FROM commitlog.departures d WHERE d.community_id = c.id AND d.state = 'moved')`

var sqlDeparture = stmt.Query1[tenant.ID, string](`
SELECT coalesce((SELECT state FROM commitlog.departures WHERE community_id = $1), '')`)

type declaredRow struct {
	ID   tenant.ID
	Host string
}

var sqlDeclared = stmt.Query0[declaredRow](`
SELECT c.id, (SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = c.id
    ORDER BY h.is_primary DESC, h.host LIMIT 1) AS host
FROM ingest.communities c WHERE c.declared_in <> '' AND c.deleting_at IS NULL AND NOT `+hasMoved,
	stmt.Scans("communities", "departures"), stmt.Uses("community_hosts_community"), stmt.ScansCommunity("departures"))

// Server serves api.ApplyDeclaration, and api.MoveAccounts, which resolves its conflict over a new issuer.
// It is safe for concurrent use.
type Server struct {
	DB          *events.Store
	Communities *communities.Store
	SignIn      *oidc.Server
}

// Handle registers the operations.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.ApplyDeclaration, s.apply)
	m.Handle(api.MoveAccounts, s.moveAccounts)
}

func (s *Server) moveAccounts(ctx context.Context, c httpapi.Caller, in api.AccountMove) (api.MovedAccounts, error) {
	community, err := s.Communities.Resolve(ctx, in.CommunityRef)
	if err != nil {
		return api.MovedAccounts{}, err
	}
	return s.SignIn.People.Move(ctx, community, c.PubKey, in)
}

func (s *Server) apply(
	ctx context.Context, _ httpapi.Caller, in api.Declaration,
) (out api.AppliedDeclaration, err error) {
	list, err := s.check(ctx, in)
	if err != nil {
		return out, err
	}
	if err := s.match(ctx, list); err != nil {
		return out, err
	}
	out.Communities = []api.AppliedCommunity{}
	var failure error // reported at the end, so that it leaves no other community more open than declared
	for i := range list {
		c := &list[i]
		status, err := s.applyCommunity(ctx, c, in.Source)
		failure = cmp.Or(failure, c.note(err))
		applied := api.AppliedCommunity{Host: c.Host, Status: status, Conflict: strings.Join(c.conflicts, "; ")}
		if applied.Conflict != "" {
			applied.Status = api.StatusConflict
		}
		out.Communities = append(out.Communities, applied)
	}
	if failure != nil {
		return out, communities.Explain(failure)
	}
	left, err := s.undeclareOthers(ctx, list)
	if err != nil {
		return out, err
	}
	out.Communities = append(out.Communities, left...)
	return out, s.recordProblems(ctx, out.Communities)
}

// undeclareOthers makes the settings of the communities that list no longer has editable again.
func (s *Server) undeclareOthers(ctx context.Context, list []community) (left []api.AppliedCommunity, err error) {
	var earlier []declaredRow
	err = s.DB.Retry(ctx, func(conn *pgx.Conn) (err error) {
		earlier, err = sqlDeclared().All(ctx, conn)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list declared communities: %w", err)
	}
	for _, row := range earlier {
		if entryOf(list, &communities.Community{ID: row.ID}) != nil {
			continue
		}
		if _, err := s.modify(ctx, row.ID, &community{}, ""); err != nil {
			return nil, about(row.Host, err)
		}
		left = append(left, api.AppliedCommunity{Host: row.Host, Status: api.StatusUndeclared})
	}
	return left, nil
}

// applyCommunity returns the status of an api.AppliedCommunity. It notes the conflicts that it can
// work around.
func (s *Server) applyCommunity(ctx context.Context, c *community, source string) (string, error) {
	if c.skipped {
		return "", nil
	}
	created, err := s.create(ctx, c)
	if taken, ok := errors.AsType[*communities.HostError](err); ok && taken.Retired && taken.Host == c.Host {
		return "deleted", nil
	}
	if err != nil {
		return "", err
	}
	var departure string
	err = s.DB.Retry(ctx, func(conn *pgx.Conn) error { return sqlDeparture(c.stored.ID).Scan(ctx, conn, &departure) })
	switch {
	case err != nil, departure == "moved":
		return "moved", err
	case departure == "sealed":
		return "", declared.Refusal("the community is read-only until its move is finished or abandoned")
	}
	newHosts, hostsErr := s.applyHosts(ctx, c)
	newSettings, err := s.applySettings(ctx, c, source)
	err = cmp.Or(err, hostsErr)
	switch {
	case created:
		return "created", err
	case c.stored.Host() != c.Host:
		return "renamed", err
	case newHosts, newSettings:
		return "updated", err
	}
	return "unchanged", err
}

// create creates c's community, unless it has one, and sets c.stored.
func (s *Server) create(ctx context.Context, c *community) (created bool, err error) {
	if c.stored != nil {
		return false, nil
	}
	found, err := s.Communities.CreateCommunity(ctx, communities.Spec{
		Host: c.Host, Aliases: c.Aliases, Owner: c.owner, Access: *cmp.Or(c.Access, new(api.AccessClosed)),
		Name: *cmp.Or(c.Name, new("")), Description: *cmp.Or(c.Description, new("")),
	})
	if err == nil {
		c.stored = &found.Community
	}
	return found.Created, err
}

// applyHosts gives the community its declared primary host and aliases, and reports whether any was
// new.
func (s *Server) applyHosts(ctx context.Context, c *community) (changed bool, err error) {
	if c.stored.Host() != c.Host {
		_, err := s.Communities.Rename(ctx, c.stored.ID, c.Host, communities.ByDeclaration)
		if err := c.note(err); err != nil {
			return false, err
		}
	}
	for _, alias := range c.Aliases {
		if slices.Contains(c.stored.Hosts, alias) {
			continue
		}
		added, err := s.Communities.AddHost(ctx, c.stored.ID, alias)
		if err := c.note(err); err != nil {
			return changed, err
		}
		changed = changed || added
	}
	return changed, nil
}

// applySettings applies the largest part of c that the community accepts, and reports whether
// anything differed.
func (s *Server) applySettings(ctx context.Context, c *community, source string) (changed bool, err error) {
	if c.SignIn != nil {
		err := s.SignIn.CheckNewProvider(ctx, c.stored.ID, *c.SignIn)
		if isConflict(err) {
			err = cmp.Or(c.note(err), s.keepIssuer(ctx, c, *c.stored))
		}
		if err != nil {
			return false, err
		}
	}
	for _, part := range c.fallbacks(c.stored.Access) {
		changed, err := s.modify(ctx, c.stored.ID, &part, source)
		if !isConflict(err) {
			return changed, err
		}
		_ = c.note(err)
	}
	return false, nil
}

// modify stores what c declares, and reports whether anything differed.
func (s *Server) modify(ctx context.Context, id tenant.ID, c *community, source string) (changed bool, err error) {
	_, err = s.DB.Modify(ctx, id, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		before, err := declared.Read(ctx, tx.Reader)
		if err != nil {
			return err
		}
		if err := checkWidening(ctx, tx, c, before); err != nil {
			return err
		}
		if err := addFirstOwner(ctx, tx, c); err != nil {
			return err
		}
		// The provider decides which values of access are possible, so it comes first.
		var newProvider bool
		if c.SignIn != nil {
			if newProvider, err = s.SignIn.People.DeclareProvider(ctx, tx, *c.SignIn); err != nil {
				return err
			}
		}
		newSettings, err := settings.Declare(ctx, tx, c.settings())
		if err != nil {
			return err
		}
		after := declared.Parts{Names: c.parts(), Source: source}
		newParts := !slices.Equal(before.Names, after.Names)
		changed = newProvider || newSettings || newParts || before.Source != source
		if newParts {
			tx.Audit(audit.CommunityUpdated, audit.Community().With("declared", describe(after)))
		}
		if !changed {
			return nil
		}
		return declared.Write(ctx, tx, after)
	})
	return changed, err
}

// addFirstOwner gives the declared owner a community without members that c closes.
func addFirstOwner(ctx context.Context, tx *txn.Tx, c *community) error {
	if c.owner == nil || c.Access == nil || *c.Access != api.AccessClosed || tx.CommunityState().Closed {
		return nil
	}
	if hasMembers, err := settings.HasMembers(ctx, tx); err != nil || hasMembers {
		return err
	}
	tx.Audit(audit.MemberAdded, audit.User(*c.owner).With("role", string(policy.RoleOwner)))
	_, err := membership.Upsert(ctx, tx, *c.owner, policy.RoleOwner)
	return err
}

// describe lists the parts for the audit log, which has its own records of aliases.
func describe(p declared.Parts) string {
	isAlias := func(name string) bool { return strings.HasPrefix(name, declared.Alias("")) }
	return cmp.Or(strings.Join(slices.DeleteFunc(slices.Clone(p.Names), isAlias), ","), "none")
}

// checkWidening keeps a declaration from opening a community that someone has closed while its access was
// not declared. The declaration may be older than that decision.
func checkWidening(ctx context.Context, tx *txn.Tx, c *community, before declared.Parts) error {
	if c.Access == nil || before.Has("access") {
		return nil
	}
	current, err := settings.Read(ctx, tx.Reader)
	if err != nil || !isWider(*c.Access, *current.Access) {
		return err
	}
	return declared.Refusal(fmt.Sprintf("the community is %s, but is declared as %s; correct the declaration, or "+
		"first run: apiary community set %s access=%[2]s", *current.Access, *c.Access, c.Host))
}
