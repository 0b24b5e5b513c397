package e2e_test

import (
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// These are cases of TestDeclaration.

// isPrimary reports whether the community at d.host has host as its only primary host.
func (d *declaredCompany) isPrimary(host string) bool {
	const primaries = `SELECT FROM ingest.community_hosts WHERE community_id = @community AND is_primary`
	return d.count(primaries) == 1 && d.count(primaries+` AND host = '`+host+`'`) == 1
}

func (d *declaredCompany) accessOf(host string) api.Access {
	d.Helper()
	view, err := api.GetCommunitySettings.Call(d.Context(), d.c.Operator(d), api.HostQuery{Host: host})
	require.NoError(d, err)
	return *view.Access
}

func renamesCommunity(d *declaredCompany) {
	d.spec.Aliases = []string{"alias." + d.host}
	d.apply("created")
	d.join("ada", "it")
	rename := api.RenameRequest{CommunityRef: api.CommunityRef{Host: d.host}, NewHost: "other." + d.host}
	require.Equal(d, errcode.Declared, fault.CodeOf(errOf(api.RenameCommunity.Call(d.Context(), d.c.Operator(d), rename))))

	d.spec.Host = "alias." + d.host
	d.spec.Aliases = nil
	d.apply("renamed")
	require.True(d, d.isPrimary(d.spec.Host))
	d.apply("unchanged")

	d.spec.Aliases = []string{d.spec.Host}
	d.spec.Host = "new." + d.host
	d.apply("renamed")
	require.True(d, d.isPrimary(d.spec.Host))
	require.NoError(d, d.enter(d.key("ada")), "the first host is still an alias")
}

func confinesConflict(d *declaredCompany) {
	open, closed := new(api.AccessOpen), new(api.AccessClosed)
	owner := d.key("founder").PubKey().String()
	second, taken := "second."+d.host, "taken."+d.host
	d.c.CreateCommunity(d, taken, user(d.T, "founder"))
	apply := func(list ...api.DeclaredCommunity) []api.AppliedCommunity {
		in := api.Declaration{Source: declarationSource, Communities: list}
		out, err := api.ApplyDeclaration.Call(d.Context(), d.c.Operator(d), in)
		require.NoError(d, err)
		return out.Communities
	}
	apply(api.DeclaredCommunity{Host: d.host, Access: open},
		api.DeclaredCommunity{Host: second, Aliases: []string{"www." + second}, Access: open})

	out := apply(
		api.DeclaredCommunity{Host: d.host, Aliases: []string{taken}, Access: closed, Owner: owner},
		api.DeclaredCommunity{Host: "www." + second, Access: closed, Owner: owner},
		api.DeclaredCommunity{Host: second, Access: open},
		api.DeclaredCommunity{Host: "third." + d.host, Access: open})
	require.Contains(d, out[0].Conflict, taken+" belongs to another community")
	require.Contains(d, out[1].Conflict, "it is an alias of "+second)
	require.Equal(d, "created", out[3].Status)
	require.Equal(d, api.AccessClosed, d.accessOf(d.host))
	require.Equal(d, "owner", d.role("founder"), "the community had no members")
	require.Equal(d, api.AccessClosed, d.accessOf(second), "one of its hosts is declared as closed")
	const conflicts = `SELECT FROM ingest.declaration_problems WHERE conflict <> '' AND @community::bigint > 0`
	require.EqualValues(d, 2, d.count(conflicts))

	apply(api.DeclaredCommunity{Host: d.host, Access: closed, Owner: owner})
	require.Zero(d, d.count(conflicts))
}

func narrowsSignInDespiteConflict(d *declaredCompany) {
	d.spec.Access = new(api.AccessOpen)
	d.spec.SignIn.MemberGroups = []string{"staff", "contractors"}
	d.apply("created")
	d.join("ada", "it")
	stored := func() api.Provider {
		p, err := api.GetProvider.Call(d.Context(), d.as(d.key("ada")), api.Empty{})
		require.NoError(d, err)
		return p
	}
	issuer := d.spec.SignIn.Issuer

	d.spec.Access = nil
	d.spec.SignIn.Issuer = "http://127.0.0.1:1"
	d.spec.SignIn.Required = true
	d.spec.SignIn.MemberGroups = []string{"staff", "everyone"}
	require.ErrorContains(d, errOf(d.tryApply()), "cannot change to this issuer")
	require.Equal(d, api.AccessClosed, d.accessOf(d.host))
	require.Equal(d, issuer, stored().Issuer)
	require.True(d, stored().Required)
	require.Equal(d, []string{"staff"}, stored().MemberGroups)
	for _, groups := range [][]string{nil, {"everyone"}} {
		d.spec.SignIn.MemberGroups = groups
		require.ErrorContains(d, errOf(d.tryApply()), "cannot change to this issuer")
		require.Equal(d, []string{"staff"}, stored().MemberGroups, "an empty list would admit everyone")
	}

	d.spec.SignIn.Issuer = issuer
	d.spec.SignIn.MemberGroups = []string{"engineers"}
	d.spec.Owner = d.key("stranger").PubKey().String()
	require.ErrorContains(d, errOf(d.tryApply()), "owner is the emergency key")
	require.Equal(d, []string{"engineers"}, stored().MemberGroups)
}
