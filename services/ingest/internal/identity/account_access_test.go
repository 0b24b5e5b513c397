package identity_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/oidc"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Gateways and fanouts would otherwise keep a cached decision.
func TestAccounts_AnnounceEveryChangeOfAccess(t *testing.T) {
	owner := nostrtest.PubKey("owner")
	spare := nostrtest.PubKey("spare")
	// Each change returns the key whose connections must be checked again, or nil for everybody's.
	for name, change := range map[string]func(*company) (*nostr.PubKey, error){
		"end of a lease": func(f *company) (*nostr.PubKey, error) {
			return &f.ann.PubKey, f.withAccount("team@corp.example", func(tx *txn.Tx, p account.Person) error {
				return account.EndLease(f.T.Context(), tx, p, account.KeyReplaced)
			})
		},
		"expiry": func(f *company) (*nostr.PubKey, error) {
			f.Exec(`UPDATE ingest.leases SET until = now() WHERE community_id = $1`)
			return &f.ann.PubKey, f.people.Expire(f.T.Context(), 10)
		},
		"new key": func(f *company) (*nostr.PubKey, error) {
			return &spare, f.withAccount("team@corp.example", func(tx *txn.Tx, p account.Person) error {
				return f.people.Rebind(f.T.Context(), tx, p, spare)
			})
		},
		"new owner": func(f *company) (*nostr.PubKey, error) {
			f.Exec(`INSERT INTO ingest.leases (community_id, pubkey) VALUES ($1, $2)`, spare[:])
			_, err := f.Communities.PutMember(f.T.Context(), f.Community, spare, policy.RoleOwner)
			return &spare, err
		},
		"new settings": func(f *company) (*nostr.PubKey, error) {
			return nil, f.people.SaveProvider(f.T.Context(), f.Community, owner, f.provider.Provider)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newCompany(t)
			revocations := f.RecordRevocations()
			f.people = f.storeUnder("a")
			version := f.ACLVersion(f.Community) + 1
			key, err := change(f)
			require.NoError(t, err)
			require.Contains(t, *revocations,
				txn.Revocation{Community: f.Community, PubKey: key, All: key == nil, ACLVersion: version})
		})
	}
}

func TestRenew_DoesNotReadmitARemovedMember(t *testing.T) {
	f := newCompany(t)
	f.people.OnClaims(func(context.Context, *txn.Tx, account.Person) error {
		return errors.New("the claims of a removed member were applied")
	})
	f.Exec(`DELETE FROM ingest.community_members WHERE community_id = $1 AND pubkey = $2`, f.ann.PubKey[:])
	ann, err := f.people.ClaimEarly(t.Context(), f.provider, "ann", 0)
	require.NoError(t, err)
	changed := account.Claims{Subject: "ann", Groups: []string{"staff"}}
	require.NoError(t, f.people.Renew(t.Context(), f.provider, ann, changed))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.community_members WHERE pubkey = $1`, f.ann.PubKey[:]))
}

func TestEndLease_DoesNotPromoteAFormerOwner(t *testing.T) {
	f := newCompany(t)
	f.Exec(`UPDATE ingest.people SET appointed = true WHERE community_id = $1`)
	f.Exec(`UPDATE ingest.community_members SET role = 'guest' WHERE community_id = $1 AND pubkey = $2`, f.ann.PubKey[:])
	require.NoError(t, f.withAccount("team@corp.example", func(tx *txn.Tx, p account.Person) error {
		return account.EndLease(t.Context(), tx, p, account.NotAdmitted)
	}))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.community_members WHERE role = 'guest'`))
}

func TestAdmit_SaysWhyAnAddressIsUnknown(t *testing.T) {
	p := account.Provider{Provider: api.Provider{Domains: []string{"corp.example"}}}
	_, err := p.Admit(account.Claims{EmailUnknown: errors.New("it is not verified")})
	require.ErrorContains(t, err, "your address is unknown: it is not verified")
}

func (f *company) signInServer() *oidc.Server {
	s, err := oidc.New(oidc.Deps{
		People: f.people, Allow: []string{"127.0.0.1"}, Log: slog.New(slog.DiscardHandler), Renewals: noop.Int64Counter{},
	})
	require.NoError(f.T, err)
	return s
}

func TestRenewal_SendsNoTokenToAnotherIssuer(t *testing.T) {
	f := newCompany(t)
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.PostFormValue("refresh_token") != "" {
			t.Error("the new issuer received a refresh token")
		}
		const document = `{"issuer":"URL","authorization_endpoint":"URL/a","token_endpoint":"URL/t","jwks_uri":"URL/k"}`
		_, _ = w.Write([]byte(strings.ReplaceAll(document, "URL", "http://"+r.Host)))
	}))
	defer issuer.Close()
	var sealed []byte
	require.NoError(t, f.Admin.QueryRow(t.Context(), `SELECT refresh_token FROM ingest.people`).Scan(&sealed))
	f.Exec(`UPDATE ingest.people SET issuer = $2, client_id = 'apiary' WHERE community_id = $1`, issuer.URL)
	settings := f.provider.Provider
	settings.Issuer = issuer.URL
	settings.ClientSecret = "new secret"
	require.NoError(t, f.people.SaveProvider(t.Context(), f.Community, nostrtest.PubKey("owner"), settings))
	// A renewal that began before the change still has the earlier issuer and its token.
	f.Exec(`UPDATE ingest.people SET issuer = $2, refresh_token = $3, renew_at = now() WHERE community_id = $1`,
		f.provider.Issuer, sealed)

	s := f.signInServer()
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { _ = s.Run(ctx, s.Wake) }) // a failure would end the renewals that the test waits for
	require.Eventually(t, func() bool { return f.Count(`SELECT failures FROM ingest.people`) == 1 },
		20*time.Second, 5*time.Millisecond)
}

func TestListPeople_ReturnsPages(t *testing.T) {
	const pageSize = 500
	f := newCompany(t)
	f.Exec(`INSERT INTO ingest.people (community_id, issuer, subject, pubkey)
SELECT $1, 'issuer', n, sha256(n::text::bytea) FROM generate_series(1, $2) AS n`, pageSize)
	admin := storetest.Client(t, f.Caller("admin"), f.signInServer().Handle)
	first, err := api.ListPeople.Call(t.Context(), admin, api.PeopleQuery{})
	require.NoError(t, err)
	require.Len(t, first.People, pageSize)
	second, err := api.ListPeople.Call(t.Context(), admin, api.PeopleQuery{After: first.Next})
	require.NoError(t, err)
	require.Len(t, second.People, 1)
	_, err = api.ListPeople.Call(t.Context(), admin, api.PeopleQuery{After: "junk"})
	require.ErrorContains(t, err, "after must be")
}
