package identity_test

import (
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/entrust"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// company is a community with a provider, where Ann has signed in and has a key in escrow.
type company struct {
	*storetest.Fixture
	people   *account.Store
	provider account.Provider
	ann      account.Admission
}

// storeUnder returns a store with one escrow secret for each letter.
func (f *company) storeUnder(letters ...string) *account.Store {
	var secrets []string
	for _, letter := range letters {
		secrets = append(secrets, strings.Repeat(letter, 32))
	}
	keyring, err := escrow.NewKeyring(strings.Join(secrets, ","))
	require.NoError(f.T, err)
	return account.New(f.Events, keyring)
}

func newCompany(t *testing.T) *company {
	t.Helper()
	f := &company{Fixture: storetest.New(t).WithKey()}
	f.PutMember(f.Community, "admin", policy.RoleAdmin)
	f.people = f.storeUnder("a")
	none := []string{}
	err := f.people.SaveProvider(t.Context(), f.Community, nostrtest.PubKey("owner"), api.Provider{
		Issuer: "https://id.example", ClientID: "apiary", ClientSecret: "client secret",
		Scopes: none, AdminGroups: none, MemberGroups: none, GuestGroups: none, Domains: none,
	})
	require.NoError(t, err)
	f.provider, err = f.people.Provider(t.Context(), f.Community)
	require.NoError(t, err)
	f.ann, err = f.signIn("ann", "refresh token")
	require.NoError(t, err)
	return f
}

func once() account.Once { return account.Once{ID: rand.Text(), Expiry: time.Now().Add(time.Hour)} }

func (f *company) signIn(subject, refreshToken string) (account.Admission, error) {
	return f.people.SignIn(f.T.Context(), account.Login{
		Provider: f.provider, Nonce: once(), RefreshToken: refreshToken, Device: "laptop",
		Claims: account.Claims{Subject: subject, SessionID: subject, VerifiedEmail: "team@corp.example"},
	})
}

// withAccount runs fn on the account with the given name, under the community lock.
func (f *company) withAccount(name string, fn func(*txn.Tx, account.Person) error) error {
	_, err := f.Events.Modify(f.T.Context(), f.Community, nostrtest.PubKey("owner"), func(tx *txn.Tx) error {
		p, err := account.ByName(f.T.Context(), tx.Reader, name)
		if err != nil {
			return err
		}
		return fn(tx, p)
	})
	return err
}

func TestReseal_KeepsPeopleAndProvidersReadable(t *testing.T) {
	f := newCompany(t)
	ctx := t.Context()
	_, err := f.signIn("ben", "")
	require.NoError(t, err)
	changed, err := f.storeUnder("b", "a").Reseal(ctx, 10)
	require.NoError(t, err)
	require.Equal(t, 3, changed)

	rotated := f.storeUnder("b")
	provider, err := rotated.Provider(ctx, f.Community)
	require.NoError(t, err)
	secret, err := rotated.ClientSecret(provider)
	require.NoError(t, err)
	require.Equal(t, "client secret", secret)
	require.NoError(t, f.Events.Precheck(ctx, f.Community, nostr.PubKey{}, func(r txn.Reader) error {
		key, err := rotated.EscrowedKey(ctx, r, f.ann.PubKey)
		require.NoError(t, err)
		require.Equal(t, f.ann.PubKey, key.PubKey())
		ann, err := account.ByKey(ctx, r, f.ann.PubKey)
		require.NoError(t, err)
		token, err := rotated.RefreshToken(ann)
		require.Equal(t, "refresh token", token)
		return err
	}))

	_, err = f.storeUnder().ClientSecret(provider)
	require.ErrorIs(t, err, escrow.ErrNoSecret)
	_, err = escrow.NewKeyring(strings.Repeat("a", 31))
	require.ErrorContains(t, err, "at least 32")
}

func TestAccounts_FollowTheProvidersSettings(t *testing.T) {
	f := newCompany(t)
	ctx := t.Context()
	const email = "team@corp.example"
	owner := nostrtest.PubKey("owner")
	rebindTo := func(name string) error {
		return f.withAccount(email, func(tx *txn.Tx, p account.Person) error {
			return f.people.Rebind(ctx, tx, p, nostrtest.PubKey(name))
		})
	}
	rebindEscrowed := func(tx *txn.Tx, p account.Person) error {
		_, err := f.people.RebindEscrowed(ctx, tx, p)
		return err
	}
	require.ErrorIs(t, rebindTo("owner"), account.ErrKeyInUse, "the emergency key")
	require.NoError(t, rebindTo("spare"))
	require.NoError(t, f.withAccount(email, rebindEscrowed))

	settings := f.provider.Provider
	settings.ForbidEscrow = true
	require.ErrorIs(t, f.people.SaveProvider(ctx, f.Community, nostrtest.PubKey("admin"), settings), account.ErrNotOwner)
	require.NoError(t, f.people.SaveProvider(ctx, f.Community, owner, settings))
	require.ErrorIs(t, f.withAccount(email, rebindEscrowed), account.ErrNoEscrow)
	_, err := f.signIn("ben", "token")
	require.ErrorIs(t, err, account.ErrNoEscrow)
	require.NoError(t, f.people.SaveProvider(ctx, f.Community, owner, f.provider.Provider))
	ben, err := f.signIn("ben", "token")
	require.NoError(t, err)
	require.ErrorContains(t, rebindTo("other"), "several accounts match")

	// A logout by session ID ends the lease even if the session is gone.
	const leased = `SELECT count(*) FROM ingest.leases WHERE pubkey = $1 AND until > now()`
	f.Exec(`DELETE FROM ingest.credentials WHERE community_id = $1`)
	require.Equal(t, 1, f.Count(leased, ben.PubKey[:]))
	require.NoError(t, f.people.LogOut(ctx, f.provider, "", "ben", once()))
	require.Zero(t, f.Count(leased, ben.PubKey[:]))

	f.provider.Issuer = "https://earlier.example"
	_, err = f.signIn("ben", "token")
	require.ErrorContains(t, err, "provider has changed")
	require.ErrorIs(t, f.people.RemoveProvider(ctx, f.Community, nostrtest.PubKey("admin")), account.ErrNotOwner)
	version := f.ACLVersion(f.Community)
	require.NoError(t, f.people.RemoveProvider(ctx, f.Community, owner))
	require.Greater(t, f.ACLVersion(f.Community), version)
}

func TestEscrow_ServesOnlySessionsWithinLimits(t *testing.T) {
	f := newCompany(t)
	ctx := t.Context()
	m := httpapi.NewMux(httpapi.Config{
		Service: api.Ingest, Log: slog.New(slog.DiscardHandler),
		Classify: func(err error) error { return txn.RPCError(err, "serve the request") },
	})
	(&escrow.Server{Server: f.Credentials, EscrowedKey: f.people.EscrowedKey}).Handle(m)
	ann := httpapi.Caller{Community: f.Community, PubKey: f.ann.PubKey}
	attest := func(agent string) error {
		_, err := api.AttestAgent.Call(ctx, apitest.Client(apitest.Partial(m), ann),
			api.AttestRequest{Agent: nostrtest.PubKey(agent)})
		return err
	}
	encrypt := func() error {
		_, err := api.EncryptForSelf.Call(ctx, apitest.Client(apitest.Partial(m), ann), api.Text{Text: "draft"})
		return err
	}
	require.ErrorContains(t, attest("bot"), "requires a session")
	require.ErrorContains(t, encrypt(), "requires a session")
	session, err := f.Credentials.VerifyToken(ctx,
		&ingestv1.VerifyTokenRequest{Community: int64(f.Community), Secret: []byte(f.ann.Session)})
	require.NoError(t, err)
	ann.Session = session.GetId()
	ann.Credential = session.GetId()
	ann.Grant = &api.Grant{Scopes: session.GetScopes()}
	require.NoError(t, encrypt())

	f.Exec(`UPDATE ingest.credentials SET agents = ARRAY(SELECT sha256(int4send(n)) FROM generate_series(1, 99) AS n)
WHERE community_id = $1`)
	require.NoError(t, attest("bot"))
	require.ErrorContains(t, attest("extra"), "too many agents")
	f.Exec(`UPDATE ingest.credentials SET agents = agents[100:] WHERE community_id = $1`)
	f.Exec(`UPDATE ingest.people SET escrowed_key = NULL WHERE community_id = $1`)
	require.ErrorContains(t, encrypt(), "does not hold your key")

	// Revoking the session would revoke an owner's agent.
	f.Exec(`UPDATE ingest.community_members SET role = 'owner' WHERE community_id = $1 AND pubkey = $2`, ann.PubKey[:])
	_, err = f.Credentials.RevokeToken(ctx, f.Caller("admin"), api.TokenRef{ID: ann.Session})
	require.ErrorContains(t, err, "only an owner can revoke")
	_, err = f.Credentials.RevokeToken(ctx, f.Caller("owner"), api.TokenRef{ID: ann.Session})
	require.NoError(t, err)

	check := &ingestv1.CheckSessionsRequest{Community: int64(f.Community), Ids: make([]string, 4096)}
	_, err = f.Credentials.CheckSessions(ctx, check)
	require.NoError(t, err)
	check.Ids = append(check.Ids, "")
	_, err = f.Credentials.CheckSessions(ctx, check)
	require.ErrorContains(t, err, "too many sessions")

	t.Run("an assistant's message", func(t *testing.T) { testSignEvent(t, f) })
}

// testSignEvent posts for the owner, whose key is not in escrow.
func testSignEvent(t *testing.T, f *company) {
	t.Helper()
	f.MustSend("owner", nostr.KindCreateChannel, "lobby", nostrtest.Tag("name", "lobby"))
	token, err := f.Credentials.CreateToken(t.Context(), f.Caller("owner"),
		api.TokenRequest{Name: "ci", Grant: api.Grant{Scopes: []string{api.ScopeMessagesWrite}}})
	require.NoError(t, err)
	f.Signer.Limits.Content = 5
	s := &entrust.Server{Server: f.Credentials, Signer: f.Signer, Accounts: f.people}
	chat := func(text string) *nostr.Event { return f.Chat("owner", "lobby", text).Event }
	sign := func(secret string, ev *nostr.Event) error {
		_, err := s.SignEvent(t.Context(),
			&ingestv1.SignEventRequest{Community: int64(f.Community), Secret: []byte(secret), Event: ev.AppendJSON(nil)})
		return err
	}
	hello := chat("hello")
	require.ErrorContains(t, sign(token.Secret, hello), policy.NoKey.Message)
	s.RelayKey = nostrtest.Key("relay")
	full := chat("hello")
	for len(full.Tags) < wire.DefaultLimits().Tags {
		full.Tags = append(full.Tags, nostr.Tag{"k", "9"})
	}
	full.ID = full.ComputeID()
	require.ErrorContains(t, sign(token.Secret, full), "tags", "the relay adds some")
	require.ErrorIs(t, sign(token.Secret+"x", hello), credential.ErrEnded)
	require.ErrorContains(t, sign(token.Secret, chat("hello!")), "content exceeds")
	require.NoError(t, sign(token.Secret, hello))
	hello.Content = "hullo"
	require.ErrorContains(t, sign(token.Secret, hello), nostr.ErrBadID.Error())
}
