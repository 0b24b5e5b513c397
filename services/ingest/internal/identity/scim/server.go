// Package scim serves SCIM 2.0 (RFC 7643 and RFC 7644), with which an identity provider
// creates, deactivates and groups a community's people. The library routes and validates
// requests. This package stores the resources and applies patches.
package scim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/elimity-com/scim"
	scimerrors "github.com/elimity-com/scim/errors"
	"github.com/elimity-com/scim/optional"
	"github.com/elimity-com/scim/schema"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (

	// maxResults is the maximum number of resources in one page.
	maxResults = 200
	// specification is the documentation that the service advertises. Some clients require a URI.
	specification = "https://www.rfc-editor.org/rfc/rfc7644"
)

var sqlIsOwner = stmt.Query2[tenant.ID, nostr.PubKey, bool](`
SELECT ` + access.StoredRole("$1", "$2") + ` = 'owner' AND ` + access.Admitted("$1", "$2"))

var sqlStatus = stmt.Query1[tenant.ID, api.Provisioning](`
SELECT count(*) FILTER (WHERE user_name IS NOT NULL) AS users,
    count(*) FILTER (WHERE user_name IS NOT NULL AND subject IS NOT NULL) AS matched,
    count(*) FILTER (WHERE user_name IS NULL AND subject IS NOT NULL AND active) AS unmatched,
    (SELECT count(*) FROM ingest.groups WHERE community_id = $1 AND source = 'scim') AS groups
FROM ingest.people WHERE community_id = $1 AND public.whole_community(community_id)`,
	stmt.ScansCommunity("groups", "people"))

var errNotOwner = fault.New(fault.Restricted, "only an owner of the community can use SCIM").
	WithCode(errcode.OwnerRequired)

// allowStringValues makes the library accept "False" for a boolean, which is how Entra deactivates a
// user. The setting is global.
var allowStringValues = sync.OnceFunc(func() { schema.SetAllowStringValues(true) })

// Server is the SCIM service. Each request's context must carry an httpapi.Caller whose key is
// authenticated. It is safe for concurrent use. All fields are required.
type Server struct {
	DB       *events.Store
	Accounts *account.Store
	Groups   *groups.Store
	// Observe receives the outcome of each operation on users or groups.
	Observe func(context.Context, fault.Reason)

	mux *httpapi.Mux
}

// Handle registers the SCIM routes and the operation that reports on them.
func (s *Server) Handle(m *httpapi.Mux) {
	s.mux = m
	m.Handle(api.GetProvisioning, s.status)
	m.HandleRaw(func(w http.ResponseWriter, r *http.Request) error {
		return m.Limit(r.Context(), func(ctx context.Context) error {
			s.ServeHTTP(w, r.Clone(ctx))
			return nil
		})
	}, api.ReadSCIM, api.CreateSCIM, api.ReplaceSCIM, api.PatchSCIM, api.DeleteSCIM)
}

// ServeHTTP serves a request whose caller has been authenticated. It modifies r.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	allowStringValues()
	r.URL.Path = strings.TrimPrefix(r.URL.Path, api.SCIMPath)
	server, err := s.prepare(r)
	if err != nil {
		e, _ := errors.AsType[scimerrors.ScimError](s.finish(r, err))
		w.Header().Set("Content-Type", "application/scim+json")
		w.WriteHeader(e.Status)
		_ = json.NewEncoder(w).Encode(e) // fails only if the client has disconnected
		return
	}
	server.ServeHTTP(w, r)
}

// prepare authorizes and normalizes r, and returns a server for it.
func (s *Server) prepare(r *http.Request) (scim.Server, error) {
	if err := s.read(r.Context(), func(context.Context, txn.Reader) error { return nil }); err != nil {
		return scim.Server{}, err
	}
	selected, err := normalize(r)
	if err != nil {
		return scim.Server{}, err
	}
	base := httpapi.CallerFrom(r.Context()).BaseURL() + api.SCIMPath
	userHandler := handler{s, users{s.Accounts, s.Groups}, userSchema, selected}
	groupStore := scimGroups{base: base, listMembers: selected.has(groupSchema, "members")}
	groupHandler := handler{s, groupStore, groupSchema, selected}
	return scim.NewServer(&scim.ServerArgs{
		ServiceProviderConfig: &scim.ServiceProviderConfig{
			DocumentationURI: optional.NewString(specification),
			MaxResults:       maxResults, SupportFiltering: true, SupportPatch: true,
			AuthenticationSchemes: []scim.AuthenticationScheme{{
				Type: scim.AuthenticationTypeOauthBearerToken, Name: "API token", Primary: true,
				Description:      "An owner's API token with the scope scim.",
				SpecURI:          optional.NewString("https://www.rfc-editor.org/rfc/rfc6750"),
				DocumentationURI: optional.NewString(specification),
			}},
		},
		ResourceTypes: []scim.ResourceType{userHandler.resourceType(), groupHandler.resourceType()},
	}, scim.WithBaseURL(base), scim.WithRootQueryHandler(root{base, []handler{userHandler, groupHandler}}))
}

func (s *Server) status(ctx context.Context, caller httpapi.Caller, _ api.Empty) (api.Provisioning, error) {
	status := api.Provisioning{URL: caller.BaseURL() + api.SCIMPath}
	err := s.read(ctx, func(ctx context.Context, db txn.Reader) error {
		return sqlStatus(db.Community).Scan(ctx, db.Conn, &status)
	})
	return status, err
}

func requireOwner(ctx context.Context, r txn.Reader) error {
	var owner bool
	if err := sqlIsOwner(r.Community, r.Actor).Scan(ctx, r.Conn, &owner); err != nil {
		return fmt.Errorf("check owner: %w", err)
	}
	if !owner {
		return errNotOwner
	}
	return nil
}

// read runs fn without a lock, if the caller is an owner.
func (s *Server) read(ctx context.Context, fn func(context.Context, txn.Reader) error) error {
	caller := httpapi.CallerFrom(ctx)
	return s.DB.Precheck(ctx, caller.Community, caller.PubKey, func(db txn.Reader) error {
		if err := requireOwner(ctx, db); err != nil {
			return err
		}
		return fn(ctx, db)
	})
}

// write runs fn under the community lock if the caller is an owner, and then updates the channels.
func (s *Server) write(r *http.Request, fn func(context.Context, *txn.Tx) error) error {
	ctx := r.Context()
	caller := httpapi.CallerFrom(ctx)
	_, err := s.DB.ModifyActive(ctx, caller.Community, caller.PubKey, func(tx *txn.Tx) error {
		if err := requireOwner(ctx, tx.Reader); err != nil {
			return err
		}
		if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
			return err
		}
		return fn(ctx, tx)
	})
	if err != nil && fault.ReasonOf(err) != fault.NotFound {
		return err
	}
	// A provider that repeats a deletion takes "not found" for success, although the first can still be in progress.
	return cmp.Or(s.Groups.Settle(ctx, caller.Community), err)
}

// finish records the outcome of an operation, and converts an error to a scimerrors.ScimError.
func (s *Server) finish(r *http.Request, err error) error {
	if e, ok := errors.AsType[scimerrors.ScimError](err); ok {
		s.Observe(r.Context(), fault.Invalid)
		return e
	}
	if err == nil {
		s.Observe(r.Context(), fault.Accepted)
		return nil
	}
	err = s.mux.Public(r, err)
	reason := fault.ReasonOf(err)
	s.Observe(r.Context(), reason)
	// The library replaces any other status. Providers retry after a 500.
	status := map[fault.Reason]int{
		fault.NotFound: http.StatusNotFound, fault.Exists: http.StatusConflict, fault.Restricted: http.StatusForbidden,
	}
	e := scimerrors.ScimError{Status: cmp.Or(status[reason], http.StatusInternalServerError), Detail: fault.Message(err)}
	if reason == fault.Exists {
		e.ScimType = scimerrors.ScimTypeUniqueness
	}
	return e
}

func badRequest(kind scimerrors.ScimType, detail string) error {
	return scimerrors.ScimError{Status: http.StatusBadRequest, ScimType: kind, Detail: detail}
}
