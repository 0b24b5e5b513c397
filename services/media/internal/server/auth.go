package server

import (
	"net/http"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

// client is the sender of a request with a valid BUD-11 token or API token.
type client struct {
	catalog.User
	access   catalog.Access
	token    *nostr.Event // nil with an API token
	signedAt int64        // Unix seconds
	verb     blossom.Verb
}

// authenticate verifies the request's token and checks that its key has access to the community.
func (s *server) authenticate(r *http.Request, verb blossom.Verb) (*client, error) {
	ctx := r.Context()
	caller := httpapi.CallerFrom(ctx)
	if caller.Grant != nil { // the gateway has checked the route's scope
		if caller.Grant.LimitsChannels() && (verb == blossom.List || verb == blossom.Delete) {
			return nil, errLimited
		}
		user := catalog.User{Community: caller.Community, PubKey: caller.PubKey}
		access, err := s.Catalog.Access(ctx, user)
		if err != nil {
			return nil, err
		}
		return &client{User: user, access: access, signedAt: time.Now().Unix(), verb: verb}, access.CheckRead()
	}
	header := r.Header.Get("Authorization")
	if header == "" {
		return nil, fault.New(fault.AuthRequired, "missing Authorization header (BUD-11)")
	}
	token, err := auth.CheckBlossomToken(header, verb, caller.Hosts, time.Now())
	if err != nil {
		return nil, fault.New(fault.AuthRequired, err.Error())
	}
	c := &client{
		User: catalog.User{Community: caller.Community, PubKey: token.PubKey}, token: token,
		signedAt: token.CreatedAt, verb: verb,
	}
	c.access, err = s.Members.Check(r, token)
	return c, err
}

// authenticateBlob is like authenticate, and also requires the token to cover hash.
func (s *server) authenticateBlob(r *http.Request, verb blossom.Verb, hash blossom.Hash) (*client, error) {
	c, err := s.authenticate(r, verb)
	if err == nil && !c.covers(hash) {
		return nil, errWrongBlob
	}
	return c, err
}

var errLimited = fault.New(fault.Restricted, "a token that is limited to channels can only upload and download files")

var errWrongBlob = fault.New(fault.AuthRequired, "token must have an x tag with the blob's SHA-256")

func (c *client) covers(hash blossom.Hash) bool {
	return c.token == nil || auth.CoversBlob(c.token, c.verb, hash)
}
