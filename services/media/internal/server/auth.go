package server

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpauth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/auth"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

const (
	// attestsPerMinute limits agent registrations per IP address. Each takes ingest's community lock.
	attestsPerMinute = 30
	attestTimeout    = 10 * time.Second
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
	caller := httpauth.CallerFrom(ctx)
	if caller.Grant != nil { // the gateway has checked the route's scope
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
	if c.access, err = s.Catalog.Access(ctx, c.User); err != nil {
		return nil, err
	}
	if !c.access.Member || !c.access.Agent {
		if attestation := httpauth.Attestation(r, token); attestation != nil {
			if err := s.registerAgent(ctx, c, attestation); err != nil {
				return nil, err
			}
		}
	}
	return c, c.access.CheckRead()
}

// registerAgent records a NIP-OA attestation and refreshes c.access. If that fails, c keeps the
// access that it has, unless the owner is banned.
func (s *server) registerAgent(ctx context.Context, c *client, a *auth.Attestation) (err error) {
	ctx, cancel := context.WithTimeout(ctx, attestTimeout)
	defer cancel()
	req := &ingestv1.AttestRequest{Community: int64(c.Community), Agent: a.Agent[:], Owner: a.Owner[:]}
	if until := a.Until(); !until.IsZero() {
		req.Until = timestamppb.New(until)
	}
	if wait, ok := s.attestRate.Allow(httpauth.CallerFrom(ctx).Network(), 1, time.Now()); ok {
		_, err = s.Agents.Attest(ctx, req)
	} else {
		message := fmt.Sprintf("too many new agents from this IP address (maximum %d per minute)", attestsPerMinute)
		err = fault.New(fault.RateLimited, message).After(wait + time.Second)
	}
	switch {
	case err == nil:
		c.access, err = s.Catalog.Access(ctx, c.User)
	case c.access.Member && fault.ReasonOf(err) != fault.Blocked:
		err = nil
	}
	return err
}

// authenticateBlob is like authenticate, and also requires the token to cover hash.
func (s *server) authenticateBlob(r *http.Request, verb blossom.Verb, hash blossom.Hash) (*client, error) {
	c, err := s.authenticate(r, verb)
	if err == nil && !c.covers(hash) {
		return nil, errWrongBlob
	}
	return c, err
}

var errWrongBlob = fault.New(fault.AuthRequired, "token must have an x tag with the blob's SHA-256")

func (c *client) covers(hash blossom.Hash) bool {
	return c.token == nil || auth.CoversBlob(c.token, c.verb, hash)
}
