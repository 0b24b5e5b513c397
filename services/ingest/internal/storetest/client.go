package storetest

import (
	"log/slog"
	"testing"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// As returns a user's client for the HTTP operations on channels, groups and agents in the default community.
func (f *Fixture) As(name string) api.Client { return f.client(f.Caller(name)) }

// Bearer is like As for the holder of a credential. It returns credential.ErrEnded if the secret is
// not valid.
func (f *Fixture) Bearer(secret string) (api.Client, error) {
	t, err := f.Credentials.VerifyToken(f.T.Context(),
		&ingestv1.VerifyTokenRequest{Community: int64(f.Community), Secret: []byte(secret)})
	if err != nil {
		return nil, err
	}
	return f.client(httpapi.Caller{
		Community: f.Community, PubKey: nostr.PubKey(t.GetIssuer()), Credential: t.GetId(),
		Grant: &api.Grant{Scopes: t.GetScopes(), Channels: t.GetChannels()}, Origin: origin.Origin(t.GetOrigin()),
	}), nil
}

func (f *Fixture) client(caller httpapi.Caller) api.Client {
	return Client(f.T, caller, f.Channels.HandleInvites, f.Groups.Handle, f.Agents.Handle)
}

// Client returns a caller's client for the HTTP operations that the given functions register.
func Client(tb testing.TB, caller httpapi.Caller, register ...func(*httpapi.Mux)) api.Client {
	tb.Helper()
	m := httpapi.NewMux(httpapi.Config{
		Service: api.Ingest, Log: slog.New(slog.NewTextHandler(tb.Output(), nil)),
		Classify: func(err error) error { return txn.RPCError(err, "serve the request") },
	})
	for _, handle := range register {
		handle(m)
	}
	return apitest.Client(apitest.Partial(m), caller)
}
