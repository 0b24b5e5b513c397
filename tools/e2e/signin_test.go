package e2e_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip44"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// lapsedMessage is the refusal for a key whose lease has ended.
const lapsedMessage = "sign in with your company account"

func allowLoopbackProviders(c *apiary.Config) { c.Ingest.SignInAllow = []string{"127.0.0.1"} }

// company is a closed community with a provider.
type company struct {
	*testing.T
	c        *e2e.Cluster
	host     string
	owner    *nostr.SecretKey
	provider *oidctest.Provider
	// browser, if set, signs in at a real provider instead.
	browser func(tb testing.TB, page, subject string) *url.URL
}

func newCompany(t *testing.T, c *e2e.Cluster) *company {
	t.Helper()
	host := c.CreateCommunity(t, uuid.New().String()+".example", user(t, "owner"))
	return connectProvider(t, c, host, nostrtest.Key(user(t, "owner")))
}

func connectProvider(t *testing.T, c *e2e.Cluster, host string, owner *nostr.SecretKey) *company {
	t.Helper()
	co := &company{T: t, c: c, host: host, owner: owner, provider: oidctest.New(t)}
	co.configure(func(*api.Provider) {})
	return co
}

// key returns the nostrtest key of one of the test's users.
func (co *company) key(name string) *nostr.SecretKey { return nostrtest.Key(user(co.T, name)) }

func (co *company) call(key *nostr.SecretKey, method, path string, request, result any) error {
	relay := co.as(key)
	defer relay.Close()
	return callPath(co.Context(), relay, method, path, request, result)
}

func (co *company) start(key *nostr.SecretKey, request api.SignInStart) api.SignInStarted {
	co.Helper()
	started, err := api.StartSignIn.Call(co.Context(), co.as(key), request)
	require.NoError(co, err)
	return started
}

// configure saves the provider's minimal settings, as modified by change.
func (co *company) configure(change func(*api.Provider)) {
	co.Helper()
	settings := co.provider.Settings()
	change(&settings)
	require.NoError(co, co.call(co.owner, http.MethodPut, api.GetProvider.Route.Path(), settings, &api.Provider{}))
}

// begin starts a sign-in with key, and returns the request that finishes it as subject.
func (co *company) begin(key *nostr.SecretKey, link bool, subject string) api.SignInFinish {
	co.Helper()
	started := co.start(key, api.SignInStart{Link: link})
	approve := co.provider.Approve
	if co.browser != nil {
		approve = co.browser
	}
	answer := approve(co, started.URL, subject).Query()
	return api.SignInFinish{Code: answer.Get("code"), State: answer.Get("state")}
}

func (co *company) finish(key *nostr.SecretKey, request api.SignInFinish) (result api.SignInFinished, err error) {
	err = co.call(key, http.MethodPost, api.FinishSignIn.Route.Path(), request, &result)
	return result, err
}

// trySession signs in as the web app does.
func (co *company) trySession(subject string) (api.SignInFinished, error) {
	once := nostrtest.Key(uuid.New().String())
	return co.finish(once, co.begin(once, false, subject))
}

// trySignIn signs in and exports the key, which is the most that a client can hold.
func (co *company) trySignIn(subject string) (*nostr.SecretKey, error) {
	result, err := co.trySession(subject)
	if err != nil {
		return nil, err
	}
	co.count(`UPDATE ingest.communities SET key_export = true WHERE id = @community AND NOT key_export`)
	return co.export(co.with(result.PubKey, result.Session))
}

func (co *company) export(session *sdk.Client) (*nostr.SecretKey, error) {
	once := nostrtest.Key(uuid.New().String())
	sealed, err := api.ExportKey.Call(co.Context(), session, api.KeyRequest{Recipient: once.PubKey()})
	if err != nil {
		return nil, err
	}
	text, err := nip44.Decrypt(once, session.PubKey(), sealed.Text)
	require.NoError(co, err)
	return nostr.ParseSecretKey(text)
}

// signIn returns the subject's key from escrow.
func (co *company) signIn(subject string) *nostr.SecretKey {
	co.Helper()
	key, err := co.trySignIn(subject)
	require.NoError(co, err)
	return key
}

func (co *company) link(key *nostr.SecretKey, subject string) (api.SignInFinished, error) {
	return co.finish(key, co.begin(key, true, subject))
}

func (co *company) mustLink(key *nostr.SecretKey, subject string) api.SignInFinished {
	co.Helper()
	result, err := co.link(key, subject)
	require.NoError(co, err)
	return result
}

// enter returns the error that key gets for a query.
func (co *company) enter(key *nostr.SecretKey) error {
	return co.call(key, http.MethodPost, "/query", json.RawMessage(`[{"kinds":[0]}]`), new(json.RawMessage))
}

// logOut sends a back-channel logout and returns the response's status.
func (co *company) logOut(token string) int {
	status, _ := e2e.HTTP(co, http.MethodPost, co.c.Gateway(0), co.host, api.BackChannelLogout.Path(),
		http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, url.Values{"logout_token": {token}}.Encode())
	return status
}

// count runs a statement in which @community is the community's ID, and returns the number of rows.
func (co *company) count(statement string) int64 {
	co.Helper()
	tag, err := co.c.DB().Exec(co.Context(), strings.ReplaceAll(statement, "@community",
		`(SELECT community_id FROM ingest.community_hosts WHERE host = $1)`), co.host)
	require.NoError(co, err)
	return tag.RowsAffected()
}

// await polls until done returns true.
func (co *company) await(done func() bool) {
	co.Helper()
	defer jobtest.Await(co)()
	for deadline, tick := time.Now().Add(time.Minute), time.Tick(50*time.Millisecond); !done(); <-tick {
		require.True(co, time.Now().Before(deadline), "the condition was not met")
	}
}

// renew makes every renewal due, and waits until all have started.
func (co *company) renew() {
	co.count(`UPDATE ingest.people SET renew_at = now() WHERE community_id = @community AND renew_at IS NOT NULL`)
	co.await(func() bool {
		return co.count(`SELECT FROM ingest.people WHERE community_id = @community AND renew_at <= now()`) == 0
	})
}

// expire lets every lease run out, and waits until ingest has noticed.
func (co *company) expire() {
	co.count(`UPDATE ingest.leases SET until = now() WHERE community_id = @community`)
	co.await(func() bool {
		return co.count(`SELECT FROM ingest.leases WHERE community_id = @community AND until > '-infinity'`) == 0
	})
}

func TestSignIn(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Configure(allowLoopbackProviders), e2e.Ingests(2))
	for _, tt := range []struct {
		name string
		run  func(*company)
	}{
		{"keeps one key per account", keepsOneKeyPerAccount},
		{"rejects forged tokens", rejectsForgedTokens},
		{"binds a sign-in to its client", bindsSignInToItsClient},
		{"redirects only to clients", redirectsOnlyToClients},
		{"lets only owners configure", letsOnlyOwnersConfigure},
		{"keeps keys from a new issuer", keepsKeysFromNewIssuer},
		{"links self-held keys", linksSelfHeldKeys},
		{"asks before a first sign-in", asksBeforeFirstSignIn},
		{"moves an account to its first key", movesAccountToFirstKey},
		{"refuses a move that escapes a sanction", refusesSanctionedMove},
		{"keeps an invite's channels", keepsInvitedChannels},
		{"follows groups", followsGroups},
		{"follows external IDs", followsExternalIDs},
		{"requires sign-in", requiresSignIn},
		{"ends access when renewal is refused", endsAccessWhenRefused},
		{"outlasts an outage", outlastsOutage},
		{"obeys back-channel logout", obeysLogout},
		{"keeps former staff out without a provider", keepsFormerStaffOut},
		{"rebinds replaced keys", rebindsReplacedKeys},
		{"claims imported authors", claimsImportedAuthors},
		{"distrusts edited scopes", distrustsEditedScopes},
		{"requires member groups for guests", requiresMemberGroupsForGuests},
		{"shortens a lease on vanish", shortensLeaseOnVanish},
		{"exempts only owners", exemptsOnlyOwners},
		{"restores a deleted user", restoresDeletedUser},
	} {
		t.Run(tt.name, func(t *testing.T) { tt.run(newCompany(t, c)) })
	}
}
