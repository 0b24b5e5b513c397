package e2e_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/recovery"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

const declarationSource = "the test's values"

// declaredCompany is a company whose declaration can be edited and applied again.
type declaredCompany struct {
	*company
	spec api.DeclaredCommunity
}

// declareCompany returns a declaration that has not been applied. The group "it" owns the community.
func declareCompany(t *testing.T, c *e2e.Cluster, host string) *declaredCompany {
	t.Helper()
	co := &company{T: t, c: c, host: host, provider: oidctest.New(t)}
	signIn := co.provider.Settings()
	signIn.OwnerGroups = []string{"it"}
	signIn.MemberGroups = []string{"staff"}
	return &declaredCompany{co, api.DeclaredCommunity{Host: host, SignIn: &signIn}}
}

// tryApply returns the community's status, or its conflict as an error.
func (d *declaredCompany) tryApply() (string, error) {
	in := api.Declaration{Source: declarationSource, Communities: []api.DeclaredCommunity{d.spec}}
	out, err := api.ApplyDeclaration.Call(d.Context(), d.c.Operator(d), in)
	if err != nil {
		return "", err
	}
	if conflict := out.Communities[0].Conflict; conflict != "" {
		return "", errors.New(conflict)
	}
	return out.Communities[0].Status, nil
}

func (d *declaredCompany) apply(want string) {
	d.Helper()
	status, err := d.tryApply()
	require.NoError(d, err)
	require.Equal(d, want, status)
}

// join links a person's own key, and returns their role.
func (d *declaredCompany) join(name string, groups ...string) string {
	d.Helper()
	d.provider.SetAccount(name, oidctest.Claims{"groups": groups})
	return d.mustLink(d.key(name), name).Role
}

func (d *declaredCompany) roleOf(key nostr.PubKey) string {
	d.Helper()
	query := api.MemberQuery{HostQuery: api.HostQuery{Host: d.host}}
	page, err := api.ListCommunityMembers.Call(d.Context(), d.c.Operator(d), query)
	require.NoError(d, err)
	for _, member := range page.Members {
		if member.PubKey == key {
			return member.Role
		}
	}
	return ""
}

func (d *declaredCompany) role(name string) string { return d.roleOf(d.key(name).PubKey()) }

// The cases share a relay, which has one declaration, so they run one after another.
func TestDeclaration(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Configure(allowLoopbackProviders), e2e.Ingests(2))
	for name, run := range map[string]func(*declaredCompany){
		"changes nothing the second time":    changesNothingTwice,
		"refuses other changes":              refusesOtherChanges,
		"trusts only verified addresses":     trustsOnlyVerifiedAddresses,
		"lets owners come and go":            letsOwnersComeAndGo,
		"refuses an owner who was banned":    refusesBannedOwner,
		"refuses a deactivated owner":        refusesDeactivatedOwner,
		"refuses an owner whose key is gone": refusesOwnerWithoutKey,
		"reports that owners are locked out": reportsLockedOutOwners,
		"leaves owners a network":            leavesOwnersANetwork,
		"follows a new secret or provider":   followsNewProvider,
		"refuses a client with new subjects": refusesPairwiseClient,
		"adopts an existing community":       adoptsExistingCommunity,
		"keeps what is no longer declared":   keepsUndeclaredSettings,
		"leaves the lifecycle to operators":  leavesLifecycleAlone,
		"rejects an invalid declaration":     rejectsInvalidDeclaration,
		"renames a community":                renamesCommunity,
		"confines a conflict":                confinesConflict,
		"narrows sign-in despite a conflict": narrowsSignInDespiteConflict,
		"passes no ownership to a loose key": passesNoOwnershipToLooseKey,
	} {
		t.Run(name, func(t *testing.T) { run(declareCompany(t, c, uuid.New().String()+".example")) })
	}
}

func changesNothingTwice(d *declaredCompany) {
	d.spec.Name = new("Acme")
	d.spec.Aliases = []string{"www." + d.host}
	d.spec.SignIn.Required = true
	var racers errgroup.Group
	for range 4 {
		racers.Go(func() error { return errOf(d.tryApply()) })
	}
	require.NoError(d, racers.Wait())
	require.Equal(d, "owner", d.join("ada", "it"))
	once := nostrtest.Key(uuid.New().String())
	d.provider.SetAccount("bob", oidctest.Claims{"groups": []string{"staff"}})
	pending := d.begin(once, false, "bob")

	before := d.state()
	d.apply("unchanged")
	require.Equal(d, before, d.state())
	require.NoError(d, d.enter(d.key("ada")))
	require.NoError(d, errOf(d.finish(once, pending)))
}

// state returns the community's ACL version, the version of its provider's row, and the position of its
// log, which has the audit records.
func (d *declaredCompany) state() (state string) {
	d.Helper()
	d.c.Settle(d, d.host)
	require.NoError(d, d.c.DB().QueryRow(d.Context(), `
		SELECT concat_ws(' ', c.acl_version, p.xmin, head.seq)
		FROM ingest.community_hosts h
		JOIN ingest.communities c ON c.id = h.community_id
		JOIN commitlog.heads head ON head.community_id = c.id
		JOIN ingest.identity_providers p ON p.community_id = c.id WHERE h.host = $1`, d.host).Scan(&state))
	return state
}

func refusesOtherChanges(d *declaredCompany) {
	d.spec.Name = new("Acme")
	d.spec.Access = new(api.AccessClosed)
	d.spec.Aliases = []string{"www." + d.host}
	d.apply("created")
	d.join("ada", "it")
	d.join("bob", "staff")
	ctx := d.Context()
	owner := d.as(d.key("ada"))
	operator := d.c.Operator(d)
	ref := api.CommunityRef{Host: d.host}
	for _, err := range []error{
		errOf(api.UpdateSettings.Call(ctx, owner, api.Settings{Name: new("Other")})),
		errOf(api.UpdateSettings.Call(ctx, owner, api.Settings{Access: new(api.AccessOpen)})),
		errOf(api.SetProvider.Call(ctx, owner, d.provider.Settings())),
		errOf(api.RemoveProvider.Call(ctx, owner, api.Empty{})),
		errOf(api.RemoveAlias.Call(ctx, operator, api.AliasRequest{CommunityRef: ref, Alias: d.spec.Aliases[0]})),
		errOf(api.UpdateCommunitySettings.Call(ctx, operator, api.HostSettings{
			HostQuery: api.HostQuery{Host: d.host}, Settings: api.Settings{Name: new("Other")},
		})),
	} {
		require.ErrorContains(d, err, "is declared; the relay's operator can change it in "+declarationSource)
	}
	status, body := e2e.Manage(d, d.c.Gateway(0), d.host, user(d.T, "ada"), "changerelayname", `["Other"]`)
	require.Equal(d, http.StatusConflict, status, body)
	require.Contains(d, body, declarationSource)
	_, err := api.TransferCommunity.Call(ctx, operator,
		api.TransferRequest{CommunityRef: ref, NewOwner: d.key("bob").PubKey().String(), AnyOwner: true})
	require.Equal(d, errcode.Declared, fault.CodeOf(err))

	view, err := api.UpdateSettings.Call(ctx, owner, api.Settings{Name: d.spec.Name, Description: new("Free")})
	require.NoError(d, err)
	require.Equal(d, []string{"name", "access", "sign_in"}, view.Declared)
	require.NotContains(d, view.Editable, "name")
	d.apply("unchanged")
	provider, err := api.GetProvider.Call(ctx, owner, api.Empty{})
	require.NoError(d, err)
	require.Empty(d, provider.ClientSecret)

	member := d.as(d.key("bob"))
	view, err = api.GetSettings.Call(ctx, member, api.Empty{})
	require.NoError(d, err)
	require.Empty(d, view.DeclaredIn)
	require.NotContains(d, errOf(api.RemoveProvider.Call(ctx, member, api.Empty{})).Error(), declarationSource)
}

func trustsOnlyVerifiedAddresses(d *declaredCompany) {
	d.spec.SignIn.OwnerEmails = []string{"Ada@corp.example"}
	d.apply("created")
	role := func(name, address string, verified bool) string {
		d.provider.SetAccount(name, oidctest.Claims{"email": address, "email_verified": verified, "groups": "staff"})
		return d.mustLink(d.key(name), name).Role
	}
	require.Equal(d, "member", role("eve", "ada@corp.example", false))
	require.Equal(d, "member", role("eve", "mada@corp.example", true))
	d.provider.SetAccount("personal", oidctest.Claims{"email": "ada@corp.example", "email_verified": true})
	require.Error(d, errOf(d.link(d.key("personal"), "personal")), "the account is in no admitted group")
	require.Equal(d, "owner", role("ada", "ADA@corp.example", true))
	require.Equal(d, "member", role("ada", "ada@corp.example", false))
}

func letsOwnersComeAndGo(d *declaredCompany) {
	d.apply("created")
	require.Equal(d, "owner", d.join("ada", "it", "staff"))
	require.Equal(d, "owner", d.join("bob", "it"))
	require.Equal(d, "member", d.join("cy", "staff"))
	d.c.SetRole(d, d.host, user(d.T, "cy"), "guest")
	require.Equal(d, "guest", d.join("cy", "staff"))

	d.provider.SetAccount("ada", oidctest.Claims{"groups": "staff"})
	d.provider.SetAccount("bob", oidctest.Claims{"groups": "alumni"})
	d.renew()
	d.await(func() bool { return d.role("ada") == "member" && d.role("bob") == "member" })
	require.ErrorContains(d, d.enter(d.key("bob")), lapsedMessage)

	require.Equal(d, "owner", d.join("cy", "it", "sre"), "the community has had no owner, and a demotion is no veto")
	require.Equal(d, "owner", d.join("bob", "it"))
	d.spec.SignIn.OwnerGroups = []string{"sre"}
	d.apply("updated")
	require.Equal(d, []string{"member", "owner"}, []string{d.role("bob"), d.role("cy")}, "without a renewal")

	d.provider.Refuse("cy", http.StatusBadRequest, "invalid_grant")
	d.renew()
	d.await(func() bool { return d.enter(d.key("cy")) != nil })
	d.c.SetRole(d, d.host, user(d.T, "cy"), "member")
	require.Equal(d, "member", d.role("cy"), "no renewal would demote a disabled account")
}

func followsNewProvider(d *declaredCompany) {
	d.apply("created")
	d.join("ada", "it")
	secret := d.spec.SignIn.ClientSecret
	d.spec.SignIn.ClientSecret = "next"
	d.apply("updated")
	require.NoError(d, d.enter(d.key("ada")))
	require.Equal(d, "owner", d.role("ada"))
	require.Error(d, errOf(d.link(d.key("ada"), "ada")), "the provider does not know the new secret")
	d.spec.SignIn.ClientSecret = secret
	d.apply("updated")
	require.Equal(d, "owner", d.join("ada", "it"))

	d.spec.SignIn.Issuer = "http://127.0.0.1:1"
	require.ErrorContains(d, errOf(d.tryApply()), "cannot change to this issuer")
	require.NoError(d, d.enter(d.key("ada")))

	d.provider = oidctest.New(d)
	d.spec.SignIn.Issuer = d.provider.URL
	d.spec.SignIn.ClientSecret = d.provider.Settings().ClientSecret
	require.ErrorContains(d, errOf(d.tryApply()), "would strand the accounts")
	require.NoError(d, d.enter(d.key("ada")))
	require.Equal(d, "owner", d.role("ada"))
	confirmIssuer(d.spec.SignIn)
	d.apply("updated")
	d.apply("unchanged")
	require.ErrorContains(d, d.enter(d.key("ada")), lapsedMessage)
	require.Equal(d, "member", d.join("ada", "staff"), "the key must not bring its role to the new issuer")

	d.spec.SignIn.ClientID = "another"
	d.apply("updated")
	require.ErrorContains(d, d.enter(d.key("ada")), lapsedMessage)
}

func adoptsExistingCommunity(d *declaredCompany) {
	d.c.CreateCommunity(d, d.host, user(d.T, "founder"))
	d.spec.Access = new(api.AccessOpen)
	require.ErrorContains(d, errOf(d.tryApply()), "the community is closed, but is declared as open")
	d.spec.Access = nil
	d.spec.Owner = d.key("stranger").PubKey().String()
	require.ErrorContains(d, errOf(d.tryApply()), "owner is the emergency key")

	d.spec.Owner = d.key("founder").PubKey().String()
	d.spec.SignIn.Required = true
	d.apply("updated")
	require.NoError(d, d.enter(d.key("founder")))
	issuer := d.spec.SignIn.Issuer
	d.spec.SignIn.Issuer = "http://127.0.0.1:1"
	require.ErrorContains(d, errOf(d.tryApply()), "cannot change to this issuer")
	require.NoError(d, d.enter(d.key("founder")))
	d.spec.Owner = ""
	require.ErrorContains(d, errOf(d.tryApply()), "cannot change to this issuer")
	require.ErrorContains(d, d.enter(d.key("founder")), lapsedMessage, "a conflict must not keep the emergency key")

	d.spec.SignIn.Issuer = issuer
	d.spec.Owner = d.key("founder").PubKey().String()
	d.apply("updated")
	require.NoError(d, d.enter(d.key("founder")))
	d.spec.Owner = ""
	d.apply("updated")
	require.ErrorContains(d, d.enter(d.key("founder")), lapsedMessage)
	require.Equal(d, "owner", d.join("founder", "it"))
	require.Equal(d, "owner", d.join("founder", "staff"), "sign-in did not appoint this owner")
}

func keepsUndeclaredSettings(d *declaredCompany) {
	d.spec.Name = new("Acme")
	d.apply("created")
	d.join("ada", "it")
	out, err := api.ApplyDeclaration.Call(d.Context(), d.c.Operator(d), api.Declaration{Source: declarationSource})
	require.NoError(d, err)
	require.Equal(d, []api.AppliedCommunity{{Host: d.host, Status: "undeclared"}}, out.Communities)

	owner := d.as(d.key("ada"))
	require.NoError(d, errOf(api.UpdateSettings.Call(d.Context(), owner, api.Settings{Name: new("Other")})))
	settings := d.provider.Settings()
	saved, err := api.SetProvider.Call(d.Context(), owner, settings)
	require.NoError(d, err)
	require.Equal(d, []string{"it"}, saved.OwnerGroups)

	// An owner must not be able to choose other owners.
	settings.OwnerGroups = []string{"friends"}
	require.ErrorContains(d, errOf(api.SetProvider.Call(d.Context(), owner, settings)), "only the relay's operator")
	settings.OwnerGroups = nil
	settings.GroupsClaim = "department"
	require.ErrorContains(d, errOf(api.SetProvider.Call(d.Context(), owner, settings)), "exempt_key")
	d.c.SetRole(d, d.host, user(d.T, "heir"), "owner")
	saved, err = api.SetProvider.Call(d.Context(), d.as(d.key("heir")), settings)
	require.NoError(d, err)
	require.Empty(d, saved.OwnerGroups)
	require.Equal(d, "member", d.role("ada"))
}

func leavesLifecycleAlone(d *declaredCompany) {
	issuer := d.spec.SignIn.Issuer
	d.spec.SignIn.Issuer = "http://127.0.0.1:1" // a provider that is down does not prevent an installation
	d.spec.Access = new(api.AccessOpen)
	d.apply("created")
	d.spec.SignIn.Issuer = issuer
	d.spec.Access = new(api.AccessClosed)
	d.apply("updated")
	d.join("ada", "it")

	ref := api.CommunityRef{Host: d.host}
	operator := d.c.Operator(d)
	require.NoError(d, errOf(api.ArchiveCommunity.Call(d.Context(), operator,
		api.OwnedRef{CommunityRef: ref, AnyOwner: true})))
	d.spec.Name = new("Acme")
	d.apply("updated")
	require.EqualValues(d, 1, d.count(`SELECT FROM ingest.communities WHERE id = @community AND archived_at IS NOT NULL`))
	d.count(`INSERT INTO commitlog.departures (community_id, target_id, state) VALUES (@community, 1, 'moved')`)
	d.spec.Name = new("Elsewhere")
	d.apply("moved")
	for _, id := range []string{"", "a\x00", strings.Repeat("x", 129)} {
		request := api.DeletionRequest{CommunityRef: ref, Owner: d.key("ada").PubKey().String(), RequestID: id}
		require.ErrorContains(d, errOf(api.DeleteCommunity.Call(d.Context(), operator, request)), "request_id")
	}
	require.NoError(d, errOf(api.DeleteCommunity.Call(d.Context(), operator,
		api.DeletionRequest{CommunityRef: ref, Owner: d.key("ada").PubKey().String(), RequestID: d.host})))
	d.apply("deleted")
}

func rejectsInvalidDeclaration(d *declaredCompany) {
	for want, change := range map[string]func(*api.DeclaredCommunity){
		"needs an owner":     func(c *api.DeclaredCommunity) { c.SignIn.OwnerGroups = nil },
		"must be an address": func(c *api.DeclaredCommunity) { c.SignIn.OwnerEmails = []string{"corp.example"} },
		"people can edit":    func(c *api.DeclaredCommunity) { c.SignIn.GroupsClaim = "nickname" },
		"secret is empty":    func(c *api.DeclaredCommunity) { c.SignIn.ClientSecret = "" },
		"must use https":     func(c *api.DeclaredCommunity) { c.SignIn.Issuer = "http://id.example" },
		"is declared twice":  func(c *api.DeclaredCommunity) { c.Aliases = []string{d.host} },
		"is not a hostname":  func(c *api.DeclaredCommunity) { c.Host = "https://team.example" },
		"only a closed":      func(c *api.DeclaredCommunity) { c.Access = new(api.AccessOpen) },
		"can have at most":   func(c *api.DeclaredCommunity) { c.Aliases = make([]string, 100) },
		"malformed host":     func(c *api.DeclaredCommunity) { c.Host = "a_b.example" },
		"name must be text":  func(c *api.DeclaredCommunity) { c.Name = new("a\x00") },
		"not in exempt_key":  func(c *api.DeclaredCommunity) { c.SignIn.ExemptKey = d.key("ada").PubKey() },
	} {
		bad := api.DeclaredCommunity{Host: "bad." + d.host, SignIn: new(*d.spec.SignIn)}
		bad.SignIn.Required = true
		change(&bad)
		in := api.Declaration{Source: declarationSource, Communities: []api.DeclaredCommunity{d.spec, bad}}
		require.ErrorContains(d, errOf(api.ApplyDeclaration.Call(d.Context(), d.c.Operator(d), in)), want)
	}
	for _, source := range []string{"", "two\nlines", strings.Repeat("x", api.MaxNameBytes+1)} {
		in := api.Declaration{Source: source, Communities: []api.DeclaredCommunity{d.spec}}
		require.ErrorContains(d, errOf(api.ApplyDeclaration.Call(d.Context(), d.c.Operator(d), in)), "source must be")
	}
	in := api.Declaration{Source: declarationSource}
	in.Communities = make([]api.DeclaredCommunity, api.MaxDeclaredCommunities+1)
	require.ErrorContains(d, errOf(api.ApplyDeclaration.Call(d.Context(), d.c.Operator(d), in)), "can have at most")
	d.apply("created")
}

// A key without an account would keep a role that only the provider can take away.
func passesNoOwnershipToLooseKey(d *declaredCompany) {
	d.owner = d.key("founder")
	d.spec.Owner = d.owner.PubKey().String()
	d.apply("created")
	d.join("ada", "it")
	successor := d.key("successor")
	code, err := recovery.New(successor, d.host, time.Now())
	require.NoError(d, err)
	transfer := sdk.Transfer{
		PubKey: d.key("ada").PubKey(), Successor: successor.PubKey(), RecoveryCode: code, Mode: api.TransferUnlink,
	}
	require.ErrorContains(d, errOf(d.as(d.owner).Publish(d.Context(), transfer.Event())), "lower role than yours")
}
