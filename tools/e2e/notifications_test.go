package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
	"github.com/apiary-relay/apiary/tools/internal/pushdevice"
)

// device is a browser together with its push service.
type device struct {
	subscription api.PushSubscription

	mu       sync.Mutex
	received []api.Push
	// status is the response to each request, which is recorded in any case.
	status int
}

func newDevice(t *testing.T) *device {
	t.Helper()
	d := &device{status: http.StatusCreated}
	keys := pushdevice.New()
	_, endpoint := startReceiver(t, func(w http.ResponseWriter, r *http.Request) {
		push, err := keys.Read(r.Body)
		if err != nil {
			t.Error(err)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		d.received = append(d.received, push)
		w.Header().Set("Retry-After", "7200")
		w.WriteHeader(d.status)
	})
	d.subscription = keys.Subscription(endpoint)
	return d
}

func (d *device) respond(status int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.status = status
}

func (d *device) tags() (tags []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, push := range d.received {
		tags = append(tags, push.Tag)
	}
	return tags
}

// take returns and forgets the notifications so far, as "title: body".
func (d *device) take() (texts []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, push := range d.received {
		texts = append(texts, push.Title+": "+push.Body)
	}
	d.received = nil
	return texts
}

// awaitSQL waits until a query returns true.
func awaitSQL(t *testing.T, c *e2e.Cluster, query string, args ...any) {
	t.Helper()
	defer jobtest.Await(t)()
	deadline := time.Now().Add(2 * time.Minute)
	for {
		var ok bool
		require.NoError(t, c.DB().QueryRow(t.Context(), query, args...).Scan(&ok))
		if ok {
			return
		}
		require.True(t, time.Now().Before(deadline), "timed out waiting for %s", query)
		lifecycle.Sleep(t.Context(), 50*time.Millisecond)
	}
}

// notifyFixture is a private channel in its own community. Its member Sam has a device.
type notifyFixture struct {
	*testing.T
	c      *e2e.Cluster
	host   string
	owner  *sdk.Client
	sam    *sdk.Client
	device *device
}

const hall = "hall"

func newNotifyFixture(t *testing.T, c *e2e.Cluster) *notifyFixture {
	t.Helper()
	f := &notifyFixture{T: t, c: c, host: uuid.New().String() + ".example", device: newDevice(t)}
	c.CreateCommunity(t, f.host, user(t, "owner"))
	f.owner = f.client("owner")
	f.publish(f.owner, &nostr.Event{Kind: nostr.KindMetadata, Content: `{"name":"Olga"}`})
	f.publish(f.owner, &nostr.Event{Kind: nostr.KindCreateChannel},
		nostr.Tag{"h", hall}, nostr.Tag{"name", hall}, nostr.Tag{"private"})
	f.sam = f.join("sam")
	f.must(api.AddDevice.Call(t.Context(), f.sam, f.device.subscription))
	return f
}

func (f *notifyFixture) client(name string) *sdk.Client {
	relay := sdk.New(sdk.Config{
		URL: "http://" + f.host, Addr: strings.TrimPrefix(f.c.Gateway(0), "ws://"), Key: nostrtest.Key(user(f.T, name)),
	})
	f.Cleanup(relay.Close)
	return relay
}

func (f *notifyFixture) join(name string) *sdk.Client {
	f.c.PutMember(f, f.host, user(f.T, name))
	member := f.client(name)
	f.publish(f.owner, sdk.AddMember(hall, member.PubKey(), "member"))
	return member
}

func (f *notifyFixture) must(account api.NotificationAccount, err error) api.NotificationAccount {
	f.Helper()
	require.NoError(f, err)
	return account
}

func (f *notifyFixture) publish(from *sdk.Client, event *nostr.Event, tags ...nostr.Tag) *nostr.Event {
	f.Helper()
	event.Tags = append(event.Tags, tags...)
	unique()(event)
	require.NoError(f, from.Sign(event))
	_, err := from.Publish(f.Context(), event)
	require.NoError(f, err)
	return event
}

func (f *notifyFixture) say(text string, tags ...nostr.Tag) *nostr.Event {
	f.Helper()
	return f.publish(f.owner, sdk.NewMessage(hall, text), tags...)
}

func (f *notifyFixture) mention(text string) *nostr.Event {
	f.Helper()
	return f.say(text, nostr.Tag{"p", f.sam.PubKey().String()})
}

func (f *notifyFixture) prefer(change api.PreferencesChange) {
	f.Helper()
	f.must(api.SetPreferences.Call(f.Context(), f.sam, change))
}

func (f *notifyFixture) setLevel(channel string, level api.NotificationLevel) {
	f.Helper()
	f.prefer(api.PreferencesChange{Channels: map[string]api.NotificationLevel{channel: level}})
}

func (f *notifyFixture) report(active bool) {
	f.Helper()
	require.NoError(f, errOf(api.ReportActivity.Call(f.Context(), f.sam, api.Activity{Active: active})))
}

// requirePushes requires that Sam's device gets exactly these notifications for the messages so far.
func (f *notifyFixture) requirePushes(want ...string) {
	f.Helper()
	f.c.Settle(f, f.host)
	require.ElementsMatch(f, want, f.device.take())
}

// ofCommunity is the SQL for the community of the host in $1.
const ofCommunity = `(SELECT community_id FROM ingest.community_hosts WHERE host = $1)`

func (f *notifyFixture) await(query string, args ...any) {
	f.Helper()
	awaitSQL(f.T, f.c, query, append([]any{f.host}, args...)...)
}

// skipAhead ends the community's backoffs and activity, and runs its waiting jobs of a kind.
func (f *notifyFixture) skipAhead(kind string) {
	f.Helper()
	f.await(`
WITH d AS (UPDATE workflow.devices SET retry_at = NULL WHERE community_id = ` + ofCommunity + `),
s AS (UPDATE workflow.subscribers SET active_until = NULL WHERE community_id = ` + ofCommunity + `),
a AS (UPDATE workflow.email_addresses SET mail_after = now() WHERE community_id = ` + ofCommunity + `)
SELECT true`)
	f.await(`
WITH jobs AS (SELECT id FROM workflow.river_job
    WHERE kind = $2 AND (args ->> 'community')::bigint = `+ofCommunity+` AND finalized_at IS NULL),
due AS (UPDATE workflow.river_job SET state = 'available', scheduled_at = now()
    WHERE id IN (SELECT id FROM jobs) AND state IN ('available', 'scheduled'))
SELECT NOT EXISTS (SELECT FROM jobs) FROM pg_notify('workflow.river_insert', '{"queue":"background"}')`, kind)
}

func TestNotifications_Push(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t, e2e.Replicas("workflow", 2),
		e2e.Configure(func(c *apiary.Config) { c.Workflow.PushAllow = []string{"127.0.0.1"} }))
	for name, test := range map[string]func(*notifyFixture){
		"reasons":         testPushReasons,
		"imported":        testPushSkipsImports,
		"groups":          testPushGroups,
		"threads":         testPushThreads,
		"approval":        testPushApproval,
		"preferences":     testPushPreferences,
		"activity":        testPushActivity,
		"checks_at_send":  testPushChecksWhenSending,
		"provider_errors": testPushProviderErrors,
		"devices":         testPushDevices,
		"idle_messages":   testPushQueuesNothingInVain,
		"reminders":       testPushReminders,
		"erasure":         testPushErasure,
		"system_channels": testPushSkipsSystemChannels,
	} {
		t.Run(name, func(t *testing.T) { test(newNotifyFixture(t, c)) })
	}
}

func testPushReasons(f *notifyFixture) {
	f.say("small talk")
	f.say("anyone around?", nostr.Tag{"mention", "here"})
	f.publish(f.sam, sdk.Mention(sdk.NewMessage(hall, "note to self"), f.sam.PubKey()))
	f.say("owner tag", nostr.Tag{"p", f.sam.PubKey().String()}, nostr.Tag{"buzz:workflow", "true"})
	f.mention("look\x00\n\u202e here")
	f.say("all hands", nostr.Tag{"mention", "channel"}, nostr.Tag{"p", f.sam.PubKey().String()})
	f.say("fire drill", nostr.Tag{"mention", "channel"})
	f.say(strings.Repeat("<", 30_000), nostr.Tag{"mention", "channel"})
	_, err := f.owner.SendDM(f.Context(), "psst", f.sam.PubKey())
	require.NoError(f, err)
	f.requirePushes("Olga in #hall: look here", "Olga in #hall: all hands", "Olga in #hall: fire drill",
		"Olga in #hall: "+strings.Repeat("<", 199)+"…", "Olga: psst")

	_, err = api.UpdateSettings.Call(f.Context(), f.sam, api.Settings{HideNotificationText: new(true)})
	require.ErrorContains(f, err, "only relay owners and admins")
	require.NoError(f, errOf(api.UpdateSettings.Call(f.Context(), f.owner, api.Settings{HideNotificationText: new(true)})))
	f.mention("secret")
	f.requirePushes("Olga in #hall: New message")
}

// history returns the operator's client for imports, and the community's ID.
func (f *notifyFixture) history() (ingestv1.ImportServiceClient, int64) {
	conn, err := f.c.Dial("operator", "ingest")
	require.NoError(f, err)
	f.Cleanup(func() { conn.Close() })
	history := ingestv1.NewImportServiceClient(conn)
	found, err := history.FindCommunity(f.Context(), &ingestv1.FindCommunityRequest{Host: f.host})
	require.NoError(f, err)
	return history, found.GetCommunity()
}

func testPushSkipsImports(f *notifyFixture) {
	message := sdk.Mention(sdk.NewMessage(hall, "imported"), f.sam.PubKey())
	require.NoError(f, f.owner.Sign(message))
	history, community := f.history()
	_, err := history.ImportEvents(f.Context(), &ingestv1.ImportEventsRequest{
		Community: community, Events: [][]byte{nostrtest.Raw(message)}, AnyChannel: true, Final: true,
	})
	require.NoError(f, err)
	awaitSQL(f.T, f.c, `SELECT EXISTS (SELECT FROM ingest.events WHERE id = $1)`, message.ID[:])
	f.requirePushes()
}

func testPushGroups(f *notifyFixture) {
	f.c.PutMember(f, f.host, user(f.T, "outsider"))
	outsider := f.client("outsider")
	elsewhere := newDevice(f.T)
	f.must(api.AddDevice.Call(f.Context(), outsider, elsewhere.subscription))
	_, err := api.CreateGroup.Call(f.Context(), f.owner, api.GroupRequest{Handle: "oncall"})
	require.NoError(f, err)
	update := api.GroupUpdate{Handle: "oncall", Add: []nostr.PubKey{f.sam.PubKey(), outsider.PubKey()}}
	require.NoError(f, errOf(api.UpdateGroup.Call(f.Context(), f.owner, update)))
	f.say("top level", nostr.Tag{api.GroupTag, "oncall"})
	f.requirePushes("Olga in #hall: top level")
	root := f.say("other group", nostr.Tag{api.GroupTag, "design"})
	f.publish(f.owner, sdk.Reply(root, "in a thread"), nostr.Tag{api.GroupTag, "oncall"})
	f.requirePushes("Olga in #hall: in a thread")
	require.Empty(f, elsewhere.take())
}

func testPushThreads(f *notifyFixture) {
	foreign := f.say("foreign")
	f.publish(f.owner, sdk.Reply(foreign, "not followed"), nostr.Tag{"mention", "channel"})
	// Unlike sdk.Reply, these name nobody.
	reply := func(root *nostr.Event, text string) { f.say(text, nostr.Tag{"e", root.ID.String(), "", "reply"}) }
	reply(f.publish(f.sam, sdk.NewMessage(hall, "own")), "to the author")
	reply(f.mention("root"), "to the mentioned")
	f.publish(f.sam, sdk.Reply(foreign, "joining"))
	reply(foreign, "to the replier")
	f.requirePushes("Olga in #hall: to the author", "Olga in #hall: root", "Olga in #hall: to the mentioned",
		"Olga in #hall: to the replier")
}

func testPushApproval(f *notifyFixture) {
	const id = "7b0d3c52-5a5b-4a53-9d0b-0d6c3f5f2a11"
	f.publish(f.owner, &nostr.Event{Kind: nostr.KindWorkflow, Content: gatedWorkflow("role:member", "done")},
		nostr.Tag{"h", hall}, nostr.Tag{"d", id})
	f.publish(f.owner, &nostr.Event{Kind: nostr.KindTriggerWorkflow}, nostr.Tag{"d", id})
	f.await(`SELECT EXISTS (SELECT FROM ingest.events WHERE kind = 46010 AND community_id = ` + ofCommunity + `)`)
	f.requirePushes("Workflow in #hall: Approval needed: Proceed")
}

func testPushPreferences(f *notifyFixture) {
	f.prefer(api.PreferencesChange{Keywords: &[]string{"Outage"}})
	f.publish(f.owner, &nostr.Event{Kind: nostr.KindCreateChannel, Tags: nostr.Tags{{"h", "open"}, {"name", "open"}}})
	f.publish(f.owner, sdk.NewMessage("open", "outage elsewhere"))
	f.publish(f.owner, sdk.Mention(sdk.NewMessage("open", "come over"), f.sam.PubKey()))
	f.say("no outages")
	f.say("An OUTAGE!")
	f.requirePushes("Olga in #hall: An OUTAGE!", "Olga in #open: come over")

	f.setLevel(hall, api.LevelAll)
	f.publish(f.owner, sdk.Reply(f.say("small talk"), "in a thread"))
	f.requirePushes("Olga in #hall: small talk")

	f.setLevel(hall, api.LevelNone)
	f.mention("muted outage")
	f.requirePushes()

	f.setLevel(hall, api.LevelDefault)
	f.prefer(api.PreferencesChange{PausedUntil: new(time.Now().Add(time.Hour).Unix())})
	f.mention("paused")
	f.requirePushes()

	now := time.Now().In(time.FixedZone("", 9*60*60))
	f.prefer(api.PreferencesChange{PausedUntil: new(int64(0)), QuietHours: &api.QuietHours{
		Start: now.Add(-time.Hour).Format("15:04"), End: now.Add(time.Hour).Format("15:04"), TimeZone: "Asia/Tokyo",
	}})
	f.mention("asleep")
	f.requirePushes()

	f.prefer(api.PreferencesChange{QuietHours: &api.QuietHours{}})
	f.mention("awake")
	f.requirePushes("Olga in #hall: awake")
}

func testPushActivity(f *notifyFixture) {
	stay := func() {
		f.report(true)
		f.await(`UPDATE workflow.subscribers SET active_until = active_until + interval '1 hour'
WHERE community_id = ` + ofCommunity + ` RETURNING true`)
	}
	stay()
	f.mention("shown by the app")
	f.requirePushes()
	stay()
	f.mention("after the lid closed")
	f.requirePushes()
	f.skipAhead("push")
	f.requirePushes("Olga in #hall: after the lid closed")

	stay()
	f.report(false)
	f.mention("after leaving")
	f.requirePushes("Olga in #hall: after leaving")
}

func testPushChecksWhenSending(f *notifyFixture) {
	hold := func() {
		f.device.respond(http.StatusTooManyRequests)
		f.mention("refused")
		f.requirePushes("Olga in #hall: refused")
		f.device.respond(http.StatusCreated)
	}
	hold()
	read := f.mention("read")
	deleted := f.mention("deleted")
	edited := f.mention("the password is hunter2")
	f.requirePushes() // Retry-After applies to the device's other notifications too
	f.await(`SELECT retry_at > now() + interval '1 hour' FROM workflow.devices WHERE community_id = ` + ofCommunity)
	f.markRead(read)
	f.publish(f.owner, sdk.Delete(deleted, f.owner.PubKey(), ""))
	_, err := f.owner.EditMessage(f.Context(), edited, "never mind")
	require.NoError(f, err)
	f.skipAhead("push")
	f.requirePushes("Olga in #hall: never mind")

	hold()
	f.publish(f.owner, sdk.RemoveMember(hall, f.sam.PubKey()))
	f.skipAhead("push")
	f.requirePushes()
}

func testPushProviderErrors(f *notifyFixture) {
	devices := func() []api.Device { return f.must(api.GetNotifications.Call(f.Context(), f.sam, api.Empty{})).Devices }
	f.device.respond(http.StatusBadRequest)
	f.mention("refused for good")
	f.requirePushes("Olga in #hall: refused for good")
	require.True(f, devices()[0].Failing)

	f.device.respond(http.StatusCreated)
	f.mention("accepted")
	f.skipAhead("push")
	f.requirePushes("Olga in #hall: accepted")
	require.False(f, devices()[0].Failing)

	for _, status := range []int{http.StatusNotFound, http.StatusGone} {
		f.must(api.AddDevice.Call(f.Context(), f.sam, f.device.subscription))
		f.device.respond(status)
		f.mention("gone")
		f.requirePushes("Olga in #hall: gone")
		require.Empty(f, devices())
	}

	internal := f.device.subscription
	internal.Endpoint = "https://127.0.0.2:1/push" // the operator has allowed only 127.0.0.1
	f.must(api.AddDevice.Call(f.Context(), f.sam, internal))
	f.mention("blocked")
	f.requirePushes()
	require.True(f, devices()[0].Failing, "the device must stay, in case the operator's allow list is incomplete")
}

func testPushDevices(f *notifyFixture) {
	kim := f.join("kim")
	id := f.must(api.GetNotifications.Call(f.Context(), f.sam, api.Empty{})).Devices[0].ID
	_, err := api.RemoveDevice.Call(f.Context(), kim, api.DeviceRef{ID: id})
	require.ErrorContains(f, err, "device not found")
	_, err = api.AddDevice.Call(f.Context(), kim, pushdevice.New().Subscription(f.device.subscription.Endpoint))
	require.ErrorContains(f, err, "an endpoint one user")

	f.must(api.AddDevice.Call(f.Context(), kim, f.device.subscription)) // the browser's next user
	f.mention("for the previous user")
	f.requirePushes()

	for _, endpoint := range []string{"http://push.example/", "https://user@push.example/", "file:///etc", ""} {
		_, err = api.AddDevice.Call(f.Context(), f.sam, pushdevice.New().Subscription(endpoint))
		require.ErrorContains(f, err, "must be an https URL", endpoint)
	}
	for i := range api.MaxDevices + 1 {
		_, err = api.AddDevice.Call(f.Context(), f.sam, pushdevice.New().Subscription(fmt.Sprint("https://push.example/", i)))
		require.Equal(f, i == api.MaxDevices, err != nil, err)
	}
}

func testPushQueuesNothingInVain(f *notifyFixture) {
	f.prefer(api.PreferencesChange{Keywords: &[]string{"outage"}})
	f.say("small talk")
	f.say("for someone without a device", nostr.Tag{"p", f.join("kim").PubKey().String()})
	f.requirePushes()
	f.await(`SELECT NOT EXISTS (
    SELECT FROM workflow.river_job WHERE (args ->> 'community')::bigint = ` + ofCommunity + `)`)
}

func testPushErasure(f *notifyFixture) {
	f.c.AllowVanishing(f, f.host)
	f.publish(f.sam, &nostr.Event{Kind: nostr.KindVanish}, nostr.Tag{"relay", "ALL_RELAYS"})
	f.await(`SELECT NOT EXISTS (SELECT FROM workflow.subscribers WHERE community_id = ` + ofCommunity + `)`)
	require.Empty(f, f.must(api.GetNotifications.Call(f.Context(), f.sam, api.Empty{})).Devices)
}
