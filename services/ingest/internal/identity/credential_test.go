package identity_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/oauth"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// issue creates a token and returns a function that verifies it.
func issue(
	t *testing.T, f *storetest.Fixture, issuer string, channels ...string,
) func() (*ingestv1.VerifyTokenResponse, error) {
	t.Helper()
	s := &credential.Server{DB: f.Events}
	created, err := s.CreateToken(t.Context(), f.Caller(issuer), request(channels...))
	require.NoError(t, err)
	return func() (*ingestv1.VerifyTokenResponse, error) {
		return s.VerifyToken(t.Context(),
			&ingestv1.VerifyTokenRequest{Community: int64(f.Community), Secret: []byte(created.Secret)})
	}
}

func request(channels ...string) api.TokenRequest {
	return api.TokenRequest{Name: "ci", Grant: api.Grant{Scopes: []string{"messages:read"}, Channels: channels}}
}

func TestToken_DoesNotReturnWithReadmittedIssuer(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.PutMember(f.Community, "bob", policy.RoleMember)
	require.NoError(t, f.Attest(f.Community, "bot", "bob", time.Time{}))
	ofOwner := issue(t, f, "bob")
	ofAgent := issue(t, f, "bot")
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindRelayRemoveMember, storetest.P("bob")))
	f.PutMember(f.Community, "bob", policy.RoleMember)
	_, err := ofOwner()
	require.Equal(t, fault.AuthRequired, fault.ReasonOf(err))
	_, err = ofAgent()
	require.Equal(t, fault.AuthRequired, fault.ReasonOf(err))
}

func TestSession_StaysRevokedIfTheClockGoesBack(t *testing.T) {
	f := storetest.New(t)
	var session api.Token
	_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
		session, err = credential.StartSession(t.Context(), tx, credential.Session{Issuer: nostrtest.PubKey("owner")})
		return err
	})
	require.NoError(t, err)
	verify := func() error {
		_, err := (&credential.Server{DB: f.Events}).VerifyToken(t.Context(),
			&ingestv1.VerifyTokenRequest{Community: int64(f.Community), Secret: []byte(session.Secret)})
		return err
	}
	require.NoError(t, verify())
	_, err = txn.EndCredentials(f.Community, [][]byte{storetest.Key("owner")}).Exec(t.Context(), f.Admin)
	require.NoError(t, err)
	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.credentials SET expires_at = expires_at + interval '1 day'`)
	require.NoError(t, err)
	require.Equal(t, fault.AuthRequired, fault.ReasonOf(verify()))
}

func TestCreateToken_KeepsTokensThatAWrongClockHasExpired(t *testing.T) {
	f := storetest.New(t)
	verify := issue(t, f, "owner")
	_, err := f.Admin.Exec(t.Context(), `
INSERT INTO public.apiary_clock VALUES (1, now() - interval '400 days', now() - interval '400 days');
UPDATE ingest.credentials SET expires_at = expires_at - interval '400 days'`)
	require.NoError(t, err)
	issue(t, f, "owner")
	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.credentials SET expires_at = expires_at + interval '400 days'`)
	require.NoError(t, err)
	_, err = verify()
	require.NoError(t, err)
}

func TestToken_DoesNotCoverRecreatedChannel(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("ops")
	f.CreateChannel("dev")
	single := issue(t, f, "owner", "ops")
	both := issue(t, f, "owner", "ops", "dev")
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindDeleteChannel, nostrtest.Channel("ops")))
	f.EmptyTrash()
	f.CreateChannel("ops", nostrtest.Tag("name", "Impostor"))
	_, err := single()
	require.Equal(t, fault.AuthRequired, fault.ReasonOf(err), "an empty list would cover all channels")
	token, err := both()
	require.NoError(t, err)
	require.Equal(t, []string{"dev"}, token.GetChannels())
}

// Otherwise the token would cover whichever channel takes the ID later.
func TestCreateToken_RejectsMissingAndHiddenChannelsAlike(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("dev")
	create := func() error {
		_, err := (&credential.Server{DB: f.Events}).CreateToken(t.Context(), f.Caller("bob"), request("dev", "ops"))
		return err
	}
	missing := create()
	require.Equal(t, fault.Invalid, fault.ReasonOf(missing))
	f.CreateChannel("ops", nostrtest.Tag("private"))
	require.Equal(t, missing, create())
}

func TestListTokens_OmitsTokenWhoseChannelsAreDeleted(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("ops")
	issue(t, f, "owner", "ops")
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindDeleteChannel, nostrtest.Channel("ops")))
	f.EmptyTrash()
	owner := f.Caller("owner")
	list, err := (&credential.Server{DB: f.Events}).ListTokens(t.Context(), owner, api.TokenQuery{Issuer: owner.PubKey})
	require.NoError(t, err)
	require.Empty(t, list.Tokens, "it would appear to cover all channels")
}

func TestCreateToken_ReplacesTokensWhoseChannelsAreDeleted(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("ops")
	for range credential.MaxPerIssuer {
		issue(t, f, "owner", "ops")
	}
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindDeleteChannel, nostrtest.Channel("ops")))
	f.EmptyTrash()
	issue(t, f, "owner")
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.credentials`))
}

// A session can attest any key, and that must give it no power over the key's credentials.
func TestKeepDelegation_RevokesNothingOfAnotherUser(t *testing.T) {
	f := storetest.New(t).WithKey()
	ctx := t.Context()
	f.PutMember(f.Community, "bob", policy.RoleMember)
	verify := issue(t, f, "bob")
	bob := nostrtest.PubKey("bob")
	caller := f.Caller("mallory")
	_, err := f.Events.Modify(ctx, f.Community, caller.PubKey, func(tx *txn.Tx) error {
		session, err := credential.StartSession(ctx, tx,
			credential.Session{Issuer: caller.PubKey, SignInAge: new(time.Second)})
		require.NoError(t, err)
		caller.Session = session.ID
		return credential.RecordAgent(ctx, tx, session.ID, bob)
	})
	require.NoError(t, err)
	mallory := storetest.Client(t, caller, f.Credentials.Handle)
	_, err = api.KeepDelegation.Call(ctx, mallory, api.DelegationRef{Type: "agent", ID: bob.String()})
	require.NoError(t, err)
	_, err = verify()
	require.NoError(t, err)
}

func TestCredentials_RefuseWhatDoesNotExist(t *testing.T) {
	f := storetest.New(t)
	ctx := t.Context()
	logins := &oauth.Server{DB: f.Events, Credentials: f.Credentials}
	owner := storetest.Client(t, f.Caller("owner"), f.Credentials.Handle, logins.Handle)
	_, err := api.EndSession.Call(ctx, owner, api.Empty{})
	require.ErrorContains(t, err, "requires a session")
	_, err = api.GetLogin.Call(ctx, owner, api.LoginRef{Code: "AAAA-AAAA"})
	require.Equal(t, fault.NotFound, fault.ReasonOf(err))
	require.NoError(t, f.Events.Precheck(ctx, f.Community, nostr.PubKey{}, func(r txn.Reader) error {
		keeps, err := credential.KeepsSources(ctx, r, "no such turn")
		require.False(t, keeps)
		return err
	}))
}
