//go:build integration

package e2e_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"uuid"

	dexapi "github.com/dexidp/dex/api/v2"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// Dex 2.45 deadlocks with its memory storage when it renews an account from its password database.
const dexConfig = `
issuer: http://%[1]s
storage:
  type: postgres
  config: {host: %[4]q, port: %[5]d, database: %[6]q, user: %[7]q, password: %[8]q, ssl: {mode: disable}}
web: {http: "%[1]s"}
grpc: {addr: "%[2]s"}
oauth2: {skipApprovalScreen: true}
enablePasswordDB: true
staticClients: [{id: apiary, name: Apiary, secret: client-secret, redirectURIs: ["%[3]s"]}]
`

// dex is a real Dex, in which each account's password is its name.
type dex struct {
	*testing.T
	issuer string
	admin  dexapi.DexClient
}

func startDex(t *testing.T, redirect string) *dex {
	t.Helper()
	program, err := exec.LookPath("dex")
	if err != nil {
		prereq.Missing(t, `Dex: run "make dex", and add the absolute path of .bin to the PATH`)
	}
	web, err := topology.ReserveAddress(t.Context())
	require.NoError(t, err)
	admin, err := topology.ReserveAddress(t.Context())
	require.NoError(t, err)
	config := filepath.Join(t.TempDir(), "dex.yaml")
	db, err := pgconn.ParseConfig(pgtest.Empty(t))
	require.NoError(t, err)
	text := fmt.Appendf(nil, dexConfig, web, admin, redirect, db.Host, db.Port, db.Database, db.User, db.Password)
	require.NoError(t, os.WriteFile(config, text, 0o600))
	cmd := exec.CommandContext(t.Context(), program, "serve", config)
	cmd.Stderr = t.Output()
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // reports the kill signal
	keys, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+web+"/keys", nil)
	require.NoError(t, err)
	jobtest.Eventually(t, func() bool { // Dex generates its key after it has started to listen
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(keys)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	}, time.Minute, 100*time.Millisecond, "Dex did not start")
	conn, err := grpc.NewClient(admin, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return &dex{T: t, issuer: "http://" + web, admin: dexapi.NewDexClient(conn)}
}

func (d *dex) create(name string) {
	hash, err := bcrypt.GenerateFromPassword([]byte(name), bcrypt.DefaultCost)
	require.NoError(d, err)
	require.NoError(d, errOf(d.admin.CreatePassword(d.Context(), &dexapi.CreatePasswordReq{
		Password: &dexapi.Password{Email: name + "@corp.example", Hash: hash, Username: name, UserId: name},
	})))
}

// subject returns the sub claim of an account, which encodes its ID and connector as a protobuf message.
func (d *dex) subject(name string) string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "\n%c%s\x12\x05local", len(name), name))
}

// approve fills in the form at page, and returns the URL to which Dex sends the browser.
func (d *dex) approve(tb testing.TB, page, name string) *url.URL {
	tb.Helper()
	browser := http.Client{
		Transport: &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(next *http.Request, _ []*http.Request) error {
			if !strings.HasPrefix(next.URL.String(), d.issuer) {
				return http.ErrUseLastResponse
			}
			return nil
		},
	}
	req, err := http.NewRequestWithContext(tb.Context(), http.MethodGet, page, nil)
	require.NoError(tb, err)
	form, err := browser.Do(req)
	require.NoError(tb, err)
	form.Body.Close()
	fields := url.Values{"login": {name + "@corp.example"}, "password": {name}}.Encode()
	req, err = http.NewRequestWithContext(tb.Context(), http.MethodPost, form.Request.URL.String(),
		strings.NewReader(fields))
	require.NoError(tb, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := browser.Do(req)
	require.NoError(tb, err)
	answer.Body.Close()
	callback, err := answer.Location()
	require.NoError(tb, err)
	return callback
}

// Each round of renewals stands for five minutes.
func TestDex_EndsAccessOfRevokedAndDeletedAccounts(t *testing.T) {
	t.Parallel()
	c := e2e.New(t, e2e.Configure(allowLoopbackProviders))
	host := c.CreateCommunity(t, uuid.New().String()+".example", user(t, "owner"))
	d := startDex(t, "http://"+host+api.SignInCallback.Path())
	co := &company{T: t, c: c, host: host, owner: nostrtest.Key(user(t, "owner")), browser: d.approve}
	require.NoError(t, errOf(api.SetProvider.Call(t.Context(), co.as(co.owner), api.Provider{
		Issuer: d.issuer, ClientID: "apiary", ClientSecret: "client-secret", Domains: []string{"corp.example"},
	})))

	d.create("tester")
	test := co.startTest()
	report, err := co.finishTest(test, co.visit(d.approve(t, test.URL, "tester")))
	require.NoError(t, err)
	require.Equal(t, []any{"", "member", true}, []any{report.Error, report.Role, report.Renews})

	for _, name := range []string{"stays", "revoked", "deleted"} {
		d.create(name)
		co.mustLink(co.key(name), name)
	}
	co.renewFully(0)
	revoked, err := d.admin.RevokeRefresh(t.Context(),
		&dexapi.RevokeRefreshReq{UserId: d.subject("revoked"), ClientId: "apiary"})
	require.NoError(t, err)
	require.False(t, revoked.GetNotFound())
	_, err = d.admin.DeletePassword(t.Context(), &dexapi.DeletePasswordReq{Email: "deleted@corp.example"})
	require.NoError(t, err)

	co.renewFully(1)
	require.ErrorContains(t, co.enter(co.key("revoked")), lapsedMessage, "after 5 minutes")
	co.renewFully(2)
	require.ErrorContains(t, co.enter(co.key("deleted")), lapsedMessage, "after 10 minutes")
	require.NoError(t, co.enter(co.key("stays")))
}

func TestDex_SignsInTheDeclaredOwner(t *testing.T) {
	t.Parallel()
	c := e2e.New(t, e2e.Configure(allowLoopbackProviders))
	co := declareCompany(t, c, uuid.New().String()+".example")
	d := startDex(t, "http://"+co.host+api.SignInCallback.Path())
	co.browser = d.approve
	co.spec.SignIn = &api.Provider{
		Issuer: d.issuer, ClientID: "apiary", ClientSecret: "client-secret", Required: true,
		OwnerEmails: []string{"ada@corp.example"}, Domains: []string{"corp.example"},
	}
	co.apply("created")
	signIn := func(name, wantRole string) api.SignInFinished {
		d.create(name)
		result, err := co.trySession(name)
		require.NoError(t, err)
		require.Equal(t, wantRole, result.Role)
		return result
	}
	bob := signIn("bob", "member")
	ada := signIn("ada", "owner")

	co.apply("unchanged")
	co.renewFully(0)
	ownersOnly := api.Settings{SessionDays: new(7)}
	require.NoError(t, errOf(api.UpdateSettings.Call(t.Context(), co.with(ada.PubKey, ada.Session), ownersOnly)))

	co.spec.SignIn.OwnerEmails = []string{"bob@corp.example"}
	co.apply("updated")
	require.Equal(t, "member", co.roleOf(ada.PubKey))
	co.renewFully(0)
	require.Equal(t, "owner", co.roleOf(bob.PubKey))
}
