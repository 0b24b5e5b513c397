package git

import (
	"context"
	"fmt"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// challenge offers both schemes. Buzz's credential helper needs the method parameter, and git
// before 2.46 supports only Basic.
func challenge(h http.Header, method string) {
	h.Set("WWW-Authenticate", fmt.Sprintf(`Nostr realm="apiary", method=%q`, method))
	h.Add("WWW-Authenticate", `Basic realm="apiary"`)
}

// authorize returns the requested repository if the client may read it.
func (s *Server) authorize(r *http.Request, caller httpapi.Caller) (*catalog.Repository, error) {
	scope := api.ScopeReposRead
	if requestedService(r) == "git-receive-pack" {
		scope = api.ScopeReposWrite
	}
	if !caller.Grant.HasScope(scope) {
		return nil, fault.New(fault.Restricted, fmt.Sprintf("the API token does not have the %s scope", scope))
	}
	owner, err := nostr.ParsePubKey(r.PathValue("owner"))
	if err != nil {
		return nil, catalog.ErrNoRepository
	}
	return s.readable(r.Context(), caller, owner, r.PathValue("repo"))
}

// readable returns a repository if the caller and its grant have access to the repository's channel. name
// may end in ".git".
func (s *Server) readable(
	ctx context.Context, caller httpapi.Caller, owner nostr.PubKey, name string,
) (*catalog.Repository, error) {
	name = strings.TrimSuffix(name, ".git")
	if !gitrepo.ValidName(name) {
		return nil, catalog.ErrNoRepository
	}
	var turn string
	if caller.Grant.IsTurn() {
		turn = caller.Credential
	}
	user := catalog.User{Community: caller.Community, PubKey: caller.PubKey}
	repo, err := s.Catalog.Repository(ctx, user, turn, owner, name)
	if err == nil && !caller.Grant.HasChannel(repo.Channel) {
		return nil, catalog.ErrNoRepository
	}
	return repo, err
}

func requestedService(r *http.Request) string {
	if r.Method == http.MethodPost {
		return path.Base(r.URL.Path)
	}
	return r.URL.Query().Get("service")
}

// authenticate verifies a NIP-98 token, which may be sent as a Basic password. It sets the caller's
// PubKey and Owner.
func (s *Server) authenticate(r *http.Request, caller *httpapi.Caller) (err error) {
	var access catalog.Access
	if caller.Grant != nil { // the gateway has verified an API token
		access, err = s.Catalog.Access(r.Context(), catalog.User{Community: caller.Community, PubKey: caller.PubKey})
	} else {
		access, err = s.checkToken(r, caller)
	}
	if access.Agent {
		caller.Owner = access.Person.PubKey
	}
	return err
}

func (s *Server) checkToken(r *http.Request, caller *httpapi.Caller) (catalog.Access, error) {
	header := r.Header.Get("Authorization")
	if _, password, ok := r.BasicAuth(); ok {
		header = "Nostr " + password
	}
	target := caller.PathPrefix + "/git/" + r.PathValue("owner") + "/" + r.PathValue("repo")
	token, err := auth.CheckGitToken(header, target, caller.Hosts, time.Now())
	if err != nil {
		return catalog.Access{}, fault.New(fault.AuthRequired,
			err.Error()+`; use an API token as the password, or see "apiary git setup --help"`)
	}
	// The signature does not cover this header. Git clients put their attestation in the token.
	r.Header.Del("X-Auth-Tag")
	caller.PubKey = token.PubKey
	return s.Members.Check(r, token)
}
