// Package declaration makes communities match the operator's declaration (ADR 162).
//
// A community's settings, provider and declared parts change in one transaction under its lock. Its creation
// and its aliases come first, and are harmless alone, so repeating a failed call completes it.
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
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/oidc"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/declared"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const hasMoved = `EXISTS (SELECT FROM commitlog.departures d WHERE d.community_id = c.id AND d.state = 'moved')`

var sqlHasMoved = stmt.Query1[tenant.ID, bool](`SELECT ` + hasMoved + ` FROM ingest.communities c WHERE c.id = $1`)

type declaredRow struct {
	ID   tenant.ID
	Host string
}

var sqlDeclared = stmt.Query0[declaredRow](`
SELECT c.id, (SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = c.id
    ORDER BY h.is_primary DESC, h.host LIMIT 1) AS host
FROM ingest.communities c WHERE c.declared_in <> '' AND c.deleting_at IS NULL AND NOT `+hasMoved,
	stmt.Scans("communities", "departures"), stmt.Uses("community_hosts_community"))

// accessOrder lists the values of access from the narrowest to the widest.
var accessOrder = []api.Access{api.AccessClosed, api.AccessOpen, api.AccessPublic}

// Server serves api.ApplyDeclaration. It is safe for concurrent use.
type Server struct {
	DB          *events.Store
	Communities *communities.Store
	SignIn      *oidc.Server
}

// Handle registers the operation.
func (s *Server) Handle(m *httpapi.Mux) { httpapi.Handle(m, api.ApplyDeclaration, s.apply) }

func (s *Server) apply(
	ctx context.Context, _ httpapi.Caller, in api.Declaration,
) (out api.AppliedDeclaration, err error) {
	list, err := s.check(ctx, in)
	if err != nil {
		return out, err
	}
	out.Communities = []api.AppliedCommunity{}
	for _, c := range list {
		status, err := s.applyCommunity(ctx, &c, in.Source)
		if err != nil {
			return out, about(c.Host, err)
		}
		out.Communities = append(out.Communities, api.AppliedCommunity{Host: c.Host, Status: status})
	}
	var earlier []declaredRow
	err = s.DB.Retry(ctx, func(conn *pgx.Conn) (err error) {
		earlier, err = sqlDeclared().All(ctx, conn)
		return err
	})
	if err != nil {
		return out, fmt.Errorf("list declared communities: %w", err)
	}
	for _, row := range earlier {
		if slices.ContainsFunc(list, func(c community) bool { return c.Host == row.Host }) {
			continue
		}
		if _, err := s.modify(ctx, row.ID, &community{}, ""); err != nil {
			return out, about(row.Host, err)
		}
		out.Communities = append(out.Communities, api.AppliedCommunity{Host: row.Host, Status: "undeclared"})
	}
	return out, nil
}

// applyCommunity returns the status of an api.AppliedCommunity.
func (s *Server) applyCommunity(ctx context.Context, c *community, source string) (string, error) {
	found, err := s.Communities.CreateCommunity(ctx, communities.Spec{
		Host: c.Host, Aliases: c.Aliases, Owner: c.owner, Access: *cmp.Or(c.Access, new(api.AccessClosed)),
		Name: *cmp.Or(c.Name, new("")), Description: *cmp.Or(c.Description, new("")),
	})
	switch taken, ok := errors.AsType[*communities.HostError](err); {
	case ok && taken.Retired && taken.Host == c.Host:
		return "deleted", nil
	case err != nil:
		return "", err
	case found.Host() != c.Host:
		return "", invalid("it is an alias of %s; declare that host instead", found.Host())
	}
	var moved bool
	err = s.DB.Retry(ctx, func(conn *pgx.Conn) error { return sqlHasMoved(found.ID).Scan(ctx, conn, &moved) })
	if err != nil || moved {
		return "moved", err
	}
	aliased, err := s.addAliases(ctx, found.Community, c.Aliases)
	if err != nil {
		return "", err
	}
	if c.SignIn != nil {
		if err := s.SignIn.CheckNewIssuer(ctx, found.ID, c.SignIn.Issuer); err != nil {
			return "", err
		}
	}
	changed, err := s.modify(ctx, found.ID, c, source)
	switch {
	case found.Created:
		return "created", err
	case changed, aliased:
		return "updated", err
	}
	return "unchanged", err
}

func (s *Server) addAliases(ctx context.Context, c communities.Community, aliases []string) (added bool, err error) {
	for _, alias := range aliases {
		if slices.Contains(c.Hosts, alias) {
			continue
		}
		if _, err := s.Communities.AddHost(ctx, c.ID, alias); err != nil {
			return false, err
		}
		added = true
	}
	return added, nil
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
	if err != nil || slices.Index(accessOrder, *c.Access) <= slices.Index(accessOrder, *current.Access) {
		return err
	}
	return declared.Refusal(fmt.Sprintf("the community is %s, but is declared as %s; correct the declaration, or "+
		"first run: apiary community set %s access=%[2]s", *current.Access, *c.Access, c.Host))
}
