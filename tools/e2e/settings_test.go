package e2e_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// settingsFixture is a closed community with an owner and an admin.
type settingsFixture struct {
	*testing.T
	c    *e2e.Cluster
	host string
}

func (f *settingsFixture) read() api.Settings {
	f.Helper()
	view, err := api.GetCommunitySettings.Call(f.Context(), f.c.Operator(f), api.HostQuery{Host: f.host})
	require.NoError(f, err)
	return view.Settings
}

func (f *settingsFixture) patch(name string, change api.Settings) error {
	return errOf(api.UpdateSettings.Call(f.Context(), httpAs(f.T, f.c, f.host, user(f.T, name)), change))
}

// refuses requires a change to fail with status 403 and to leave all settings as they were.
func (f *settingsFixture) refuses(name string, change api.Settings, code errcode.Code) {
	f.Helper()
	before := f.read()
	requireRefusal(f.T, f.patch(name, change), http.StatusForbidden, code)
	require.Equal(f, before, f.read())
}

func TestSettings(t *testing.T) {
	t.Parallel()
	c := e2e.New(t)
	for name, test := range map[string]func(*settingsFixture){
		"an empty patch changes nothing":             testEmptyPatch,
		"closing ends a stranger's access":           testOwnerCloses,
		"the operator's limits bind the owner":       testOperatorLimits,
		"one forbidden field refuses all":            testMixedPatch,
		"NIP-86 and kind 9033 write the same values": testSettingAliases,
		"changes are audited":                        testSettingsAudit,
	} {
		t.Run(name, func(t *testing.T) {
			host := c.CreateCommunity(t, uuid.New().String()+".example", user(t, "owner"))
			c.SetRole(t, host, user(t, "admin"), "admin")
			test(&settingsFixture{T: t, c: c, host: host})
		})
	}
}

func testEmptyPatch(f *settingsFixture) {
	require.NoError(f, f.patch("owner", api.Settings{
		Description: new("Bees"), MinPow: new(3), HideNotificationText: new(true), RetentionDays: new(30),
	}))
	before := f.read()
	require.Equal(f, 30, *before.RetentionDays)
	require.NoError(f, f.patch("owner", api.Settings{}))
	require.Equal(f, before, f.read())
}

func testOwnerCloses(f *settingsFixture) {
	f.c.SetAccess(f, f.host, api.AccessOpen)
	stranger := e2e.DialHost(f, f.c.Gateway(0), f.host, user(f.T, "stranger"))
	stranger.MustPublish()
	owner := e2e.DialHost(f, f.c.Gateway(0), f.host, user(f.T, "owner"))

	require.NoError(f, f.patch("owner", api.Settings{Access: new(api.AccessClosed)}))
	_, reason := stranger.WaitClosed()
	require.Contains(f, reason, "restricted")
	_, err := api.GetSettings.Call(f.Context(), httpAs(f.T, f.c, f.host, user(f.T, "stranger")), api.Empty{})
	requireRefusal(f.T, err, http.StatusForbidden, errcode.MembershipRequired)
	owner.MustPublish()
}

func testOperatorLimits(f *settingsFixture) {
	f.c.Set(f, f.host, api.Settings{
		AllowedAccess:    &[]api.Access{api.AccessClosed, api.AccessOpen},
		MinRetentionDays: new(30), MaxRetentionDays: new(365), RetentionDays: new(90),
	})
	f.refuses("owner", api.Settings{Access: new(api.AccessPublic)}, errcode.OperatorRequired)
	for _, days := range []int{29, 366, 0} {
		f.refuses("owner", api.Settings{RetentionDays: &days}, errcode.OperatorRequired)
	}
	f.refuses("owner", api.Settings{MaxRetentionDays: new(0)}, errcode.OperatorRequired)
	for _, days := range []int{30, 365} {
		require.NoError(f, f.patch("owner", api.Settings{Access: new(api.AccessOpen), RetentionDays: &days}))
		require.Equal(f, days, *f.read().RetentionDays)
	}

	f.c.Set(f, f.host, api.Settings{Access: new(api.AccessPublic), RetentionDays: new(7)})
	require.Equal(f, api.AccessPublic, *f.read().Access, "the limits do not bind the operator")
}

func testMixedPatch(f *settingsFixture) {
	f.c.Set(f, f.host, api.Settings{MinRetentionDays: new(30)})
	name := new("Renamed")
	f.refuses("admin", api.Settings{Name: name, RetentionDays: new(90)}, errcode.OwnerRequired)
	f.refuses("owner", api.Settings{Name: name, UnknownKinds: new("registry-only")}, errcode.OperatorRequired)
	f.refuses("owner", api.Settings{Name: name, RetentionDays: new(1)}, errcode.OperatorRequired)
	require.NoError(f, f.patch("admin", api.Settings{Name: name}))
	require.Equal(f, name, f.read().Name)
}

func testSettingAliases(f *settingsFixture) {
	want := f.read()
	want.Icon = new("https://example.com/event.png")
	want.OutgoingWebhooks = new(!*want.OutgoingWebhooks)
	e2e.DialHost(f, f.c.Gateway(0), f.host, user(f.T, "admin")).MustPublish(nostrtest.Kind(nostr.KindRelaySetProfile),
		nostrtest.Tag("icon", *want.Icon), nostrtest.Tag("outgoing_webhooks", strconv.FormatBool(*want.OutgoingWebhooks)))
	require.Equal(f, want, f.read())

	for method, params := range map[string]string{
		"changerelayname": `["Hive"]`, "changerelaydescription": `["Bees"]`,
		"changerelayicon": `["https://example.com/call.png"]`, "changerelayminpow": `[4]`,
	} {
		status, body := e2e.Manage(f, f.c.Gateway(0), f.host, user(f.T, "admin"), method, params)
		require.Equal(f, http.StatusOK, status, body)
	}
	want.Name = new("Hive")
	want.Description = new("Bees")
	want.Icon = new("https://example.com/call.png")
	want.MinPow = new(4)
	require.Equal(f, want, f.read())
}

func testSettingsAudit(f *settingsFixture) {
	require.NoError(f, f.patch("admin", api.Settings{Description: new("marmalade"), Downloads: new("public")}))
	require.NoError(f, f.patch("owner", api.Settings{RetentionDays: new(45)}))
	f.c.Set(f, f.host, api.Settings{MaxRetentionDays: new(400)})
	by := func(name string) string { return nostrtest.PubKey(user(f.T, name)).String() + ".*" }
	log := awaitAudit(f.T, f.c, f.host, user(f.T, "owner"),
		by("admin")+`"downloads":"public"`, by("owner")+`"retention_days":"45"`, `"max_retention_days":"400"`)
	require.NotContains(f, log, "marmalade")
}

func TestDoctor_ReportsAShorterRetentionPeriod(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t)
	host := c.CreateCommunity(t, "records.example", "alice")
	for _, days := range []int{30, 0} {
		c.Set(t, host, api.Settings{RetentionDays: &days})
		status, err := api.GetStatus.Call(t.Context(), c.Operator(t), api.StatusQuery{Diagnose: true})
		require.NoError(t, err)
		require.Equal(t, days > 0, strings.Contains(string(status), "a shorter retention period for "+host))
	}
}
