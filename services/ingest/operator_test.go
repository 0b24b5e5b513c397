package ingest_test

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
)

func hostSettings(host string, s api.Settings) api.HostSettings {
	return api.HostSettings{HostQuery: api.HostQuery{Host: host}, Settings: s}
}

func TestOperator_ManagesCommunityAndMembers(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	owner := nostrtest.PubKey("owner")

	created, err := api.CreateCommunity.Call(t.Context(), r.operator,
		api.CommunityRequest{Host: "team.example", Name: "Team", Owner: owner.String()})
	require.NoError(t, err)
	require.Equal(t, "created", created.Status)
	again, err := api.CreateCommunity.Call(t.Context(), r.operator,
		api.CommunityRequest{Host: "team.example", Name: "Other", Access: open})
	require.NoError(t, err)
	require.Equal(t, "existed", again.Status)
	require.Equal(t, created.CommunityID, again.CommunityID)
	community := int64(h.count(`SELECT id FROM ingest.communities WHERE name = 'Team' AND access = 'closed'`))
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.community_members WHERE role = 'owner' AND pubkey = $1`,
		owner[:]))
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.community_hosts WHERE host = 'team.example' AND is_primary`))

	require.NoError(t, r.putMember(t.Context(), "Team.Example.:443", "bob", "member"))
	require.Equal(t, 2, h.aclVersion(tenant.ID(community)))
	update := func(s api.Settings) {
		t.Helper()
		_, err := api.UpdateCommunitySettings.Call(t.Context(), r.operator, hostSettings("team.example", s))
		require.NoError(t, err)
		require.Equal(t, 3, h.aclVersion(tenant.ID(community)))
	}
	update(api.Settings{Access: new(open), Name: new("New")})
	for _, kinds := range []string{"registry-only", "allow"} {
		update(api.Settings{UnknownKinds: &kinds})
		require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.communities WHERE unknown_kinds = $1`, kinds))
	}
	update(api.Settings{})
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.communities WHERE name = 'New' AND access = 'open'`))
	removal, err := api.RemoveCommunityMember.Call(t.Context(), r.operator, memberRef("team.example", "bob"))
	require.NoError(t, err)
	require.True(t, removal.Removed)
	require.Equal(t, 4, h.aclVersion(tenant.ID(community)))
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.community_members`))
}

func TestOperator_RejectsInvalidRequests(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	h.createCommunity(r, "team.example", open)
	for name, in := range map[string]api.CommunityRequest{
		"path in host":         {Host: "a.example/x"},
		"underscore in host":   {Host: "a_b.example"},
		"host not normalized":  {Host: "A.example.:443"},
		"no host":              {},
		"unknown access":       {Host: "a.example", Access: "ajar"},
		"closed without owner": {Host: "a.example", Access: closed},
		"short owner":          {Host: "a.example", Owner: "abcd"},
	} {
		_, err := api.CreateCommunity.Call(t.Context(), r.operator, in)
		requireCode(t, errcode.Invalid, err, name)
	}
	for _, name := range []string{strings.Repeat("x", 300), "a\x00"} {
		_, err := api.CreateCommunity.Call(t.Context(), r.operator, api.CommunityRequest{Host: "a.example", Name: name})
		requireCode(t, errcode.TextTooLong, err)
	}
	requireCode(t, errcode.Invalid, r.putMember(t.Context(), "team.example", "bob", "king"))
	requireCode(t, errcode.NotFound, r.putMember(t.Context(), "other.example", "bob", "member"))
	_, err := api.RemoveCommunityMember.Call(t.Context(), r.operator,
		api.MemberRef{CommunityRef: api.CommunityRef{Host: "team.example"}, PubKey: "abcd"})
	requireCode(t, errcode.Invalid, err)
	_, err = api.UpdateCommunitySettings.Call(t.Context(), r.operator, hostSettings("other.example", api.Settings{}))
	requireCode(t, errcode.NotFound, err)
	for _, s := range []api.Settings{{Access: new(api.Access("ajar"))}, {UnknownKinds: new("some")}} {
		_, err = api.UpdateCommunitySettings.Call(t.Context(), r.operator, hostSettings("team.example", s))
		requireCode(t, errcode.Invalid, err)
	}
	require.Equal(t, 1, h.count(`SELECT count(*) FROM ingest.communities`))

	crowded := api.CommunityRequest{Host: "a.example"}
	for i := range communities.MaxHosts {
		crowded.Aliases = append(crowded.Aliases, "a"+strconv.Itoa(i)+".example")
	}
	_, err = api.CreateCommunity.Call(t.Context(), r.operator, crowded)
	requireCode(t, errcode.LimitReached, err)
	crowded.Aliases = crowded.Aliases[1:]
	_, err = api.CreateCommunity.Call(t.Context(), r.operator, crowded)
	require.NoError(t, err)
}

func TestOperator_ListsCommunities(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	for _, in := range []api.CommunityRequest{
		{Host: "b0.example"},
		{Host: "b1.example", Aliases: []string{"a1.example"}, Name: "test", Owner: nostrtest.PubKey("alice").String()},
		{Host: "b2.example"},
	} {
		_, err := api.CreateCommunity.Call(t.Context(), r.operator, in)
		require.NoError(t, err)
	}
	require.NoError(t, r.putMember(t.Context(), "b1.example", "bob", "member"))
	list := func(in api.PageQuery) api.CommunityPage {
		t.Helper()
		page, err := api.ListCommunities.Call(t.Context(), r.operator, in)
		require.NoError(t, err)
		return page
	}
	all := list(api.PageQuery{})
	require.Empty(t, all.Next)
	require.Len(t, all.Communities, 3)
	created := h.count(`SELECT floor(extract(epoch FROM created_at)) FROM ingest.communities WHERE name = 'test'`)
	require.Equal(t, api.Community{
		CommunityID: all.Communities[1].CommunityID, Hosts: []string{"b1.example", "a1.example"}, Name: "test",
		Access: closed, Members: 2, CreatedAt: all.Communities[1].CreatedAt, Owner: nostrtest.PubKey("alice"),
	}, all.Communities[1])
	require.EqualValues(t, created, all.Communities[1].CreatedAt.Unix())
	require.Zero(t, all.Communities[2].Members)

	first := list(api.PageQuery{Limit: 2})
	require.Equal(t, all.Communities[:2], first.Communities)
	require.Equal(t, api.CommunityPage{Communities: all.Communities[2:]},
		list(api.PageQuery{Limit: 2, Cursor: first.Next}))
	_, err := api.ListCommunities.Call(t.Context(), r.operator, api.PageQuery{Cursor: "-1"})
	requireCode(t, errcode.Invalid, err)

	_, err = h.admin.Exec(t.Context(),
		`UPDATE ingest.communities SET archived_at = now(), deleting_at = now() WHERE access = 'closed'`)
	require.NoError(t, err)
	all = list(api.PageQuery{})
	require.NotNil(t, all.Communities[1].ArchivedAt)
	require.True(t, all.Communities[1].Deleting)
	require.False(t, all.Communities[0].Deleting)
}

func TestOperator_ListsMembers(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	r := h.start("one")
	h.createCommunity(r, "team.example", closed)
	h.createCommunity(r, "other.example", closed)
	require.NoError(t, r.putMember(t.Context(), "team.example", "bob", "member"))
	require.NoError(t, r.putMember(t.Context(), "team.example", "carol", "guest"))
	require.NoError(t, r.putMember(t.Context(), "other.example", "dave", "member"))
	_, err := h.admin.Exec(t.Context(), `UPDATE ingest.community_members SET added_at = to_timestamp(1000)`)
	require.NoError(t, err)
	_, err = api.ArchiveCommunity.Call(t.Context(), r.operator,
		api.OwnedRef{CommunityRef: api.CommunityRef{Host: "team.example"}, AnyOwner: true})
	require.NoError(t, err, "an archived community's members can be listed too")

	want := []api.CommunityMember{
		{PubKey: nostrtest.PubKey("owner"), Role: "owner", Since: 1000},
		{PubKey: nostrtest.PubKey("bob"), Role: "member", Since: 1000},
		{PubKey: nostrtest.PubKey("carol"), Role: "guest", Since: 1000},
	}
	slices.SortFunc(want, func(a, b api.CommunityMember) int { return bytes.Compare(a.PubKey[:], b.PubKey[:]) })
	list := func(host string, page api.PageQuery) (api.MemberPage, error) {
		return api.ListCommunityMembers.Call(t.Context(), r.operator,
			api.MemberQuery{HostQuery: api.HostQuery{Host: host}, PageQuery: page})
	}
	page, err := list("Team.Example:443", api.PageQuery{})
	require.NoError(t, err)
	require.Equal(t, api.MemberPage{Members: want}, page)
	page, err = list("team.example", api.PageQuery{Limit: 2})
	require.NoError(t, err)
	require.Equal(t, want[:2], page.Members)
	page, err = list("team.example", api.PageQuery{Limit: 2, Cursor: page.Next})
	require.NoError(t, err)
	require.Equal(t, api.MemberPage{Members: want[2:]}, page)

	_, err = list("elsewhere.example", api.PageQuery{})
	requireCode(t, errcode.NotFound, err)
	_, err = list("team.example", api.PageQuery{Cursor: "x"})
	requireCode(t, errcode.Invalid, err)
}
