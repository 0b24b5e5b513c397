package search

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func TestModerationLists_ServeModeratorsOnly(t *testing.T) {
	s, db := newService(t, testConfig())
	serve(t, s)
	alice, bob, carol := nostrtest.PubKey("alice"), nostrtest.PubKey("bob"), nostrtest.PubKey("carol")
	community, other := db.Community(t, "open"), db.Community(t, "open")
	db.Promote(t, community, "owner", alice)
	db.Promote(t, other, "owner", bob)
	db.Ban(t, community, carol)
	db.Exec(t, `
INSERT INTO ingest.banned_pubkeys (community_id, pubkey, decided_by, expires_at) VALUES ($1, $2, $3, now())`,
		int64(community), bob[:], alice[:])
	db.Exec(t, `
INSERT INTO ingest.timeouts (community_id, pubkey, decided_by, decided_at, expires_at)
VALUES ($1, $2, $3, now() + interval '1 minute', now() + interval '1 hour'), ($1, $3, $3, now(), now())`,
		int64(community), bob[:], alice[:])
	db.Exec(t, `
INSERT INTO ingest.moderation_actions (community_id, action, actor, pubkey, reason)
VALUES ($1, 'ban', $2, $3, 'one'), ($4, 'ban', $2, $3, 'other'), ($1, 'unban', $2, $3, 'two')`,
		int64(community), alice[:], carol[:], int64(other))
	report := func(eventID nostr.ID, at int64) *nostr.Event {
		return nostrtest.Event(t, "dave", nostrtest.Kind(nostr.KindReport), nostrtest.Tag("e", eventID.String(), "spam"),
			nostrtest.CreatedAt(nostrtest.Epoch+at))
	}
	open, byTarget, escalated := report(nostr.ID{1}, 1), report(nostr.ID{2}, 2), report(nostr.ID{3}, 4)
	reopened := report(nostr.ID{2}, 3) // made after the decision on its target
	db.Insert(t, community, open, byTarget, reopened, escalated)
	target := nostr.ID{2}
	db.Exec(t, `INSERT INTO ingest.decided_reports (community_id, target_id, decided_by, decided_at)
		VALUES ($1, $2, $3, to_timestamp($4))`,
		int64(community), target[:], alice[:], byTarget.CreatedAt)
	db.Exec(t, `
INSERT INTO ingest.report_decisions (community_id, report_id, status, action, decided_by)
VALUES ($1, $2, 'escalated', 'escalate', $3)`,
		int64(community), escalated.ID[:], alice[:])

	owner := as(s, community, alice)
	statuses := func(limit int, status string) (list []string) {
		reports, err := api.ListReports.Call(t.Context(), owner, reportQuery(limit, status))
		require.NoError(t, err)
		for _, r := range reports {
			require.Equal(t, r.Status == "escalated", r.ResolvedAt != nil)
			list = append(list, r.Status)
		}
		return list
	}
	require.Equal(t, []string{"escalated", "open", "resolved", "open"}, statuses(500, ""))
	require.Len(t, statuses(2, ""), 2)
	require.Len(t, statuses(3, "open"), 2, "the status filter must apply before the limit")
	require.Empty(t, statuses(2, "dismissed"))

	actions, err := api.ListModerationActions.Call(t.Context(), owner, api.ModerationQuery{})
	require.NoError(t, err)
	require.Len(t, actions, 2)
	require.Equal(t, new("two"), actions[0].Reason)
	require.Nil(t, actions[0].ExpiresAt)
	restricted, err := api.ListRestrictions.Call(t.Context(), owner, api.ModerationQuery{})
	require.NoError(t, err)
	require.Len(t, restricted, 2, "expired restrictions must be omitted")
	require.Equal(t, bob, restricted[0].PubKey)
	require.False(t, restricted[0].Banned)
	require.Equal(t, carol, restricted[1].PubKey)
	require.True(t, restricted[1].Banned)

	listAll := func(actor nostr.PubKey, limit int) []error {
		c := as(s, community, actor)
		_, reports := api.ListReports.Call(t.Context(), c, reportQuery(limit, ""))
		_, actions := api.ListModerationActions.Call(t.Context(), c, api.ModerationQuery{Limit: &limit})
		_, restrictions := api.ListRestrictions.Call(t.Context(), c, api.ModerationQuery{Limit: &limit})
		return []error{reports, actions, restrictions}
	}
	for _, actor := range []nostr.PubKey{bob, carol, {1}} {
		for _, err := range listAll(actor, 1) {
			require.Equal(t, fault.Restricted, fault.ReasonOf(err))
			require.Equal(t, "restricted: moderator access required", fault.Message(err), "Buzz defines the text")
		}
	}
	for _, limit := range []int{0, 501} {
		for _, err := range listAll(alice, limit) {
			require.Equal(t, fault.Invalid, fault.ReasonOf(err))
			require.Equal(t, "limit must be 1 to 500", fault.Message(err))
		}
	}
	_, err = api.ListReports.Call(t.Context(), owner, reportQuery(1, "known"))
	require.Equal(t, "status must be open, resolved, dismissed or escalated", fault.Message(err))
}

func reportQuery(limit int, status string) api.ReportQuery {
	return api.ReportQuery{ModerationQuery: api.ModerationQuery{Limit: &limit}, Status: status}
}

func TestModerationLists_HaveBuzzForm(t *testing.T) {
	s, db := newService(t, testConfig())
	serve(t, s)
	alice := nostrtest.PubKey("alice")
	bob := nostrtest.PubKey("bob")
	community := db.Community(t, "open")
	db.Promote(t, community, "owner", alice)
	get := func(route *api.Route) string {
		var body json.RawMessage
		require.NoError(t, as(s, community, alice).Send(t.Context(), api.Request{Route: route, Path: route.Path()}, &body))
		return string(body)
	}
	for _, route := range []*api.Route{
		api.ListReports.Route, api.ListModerationActions.Route, api.ListRestrictions.Route,
	} {
		require.Equal(t, `[]`, get(route))
	}

	db.Channel(t, community, "hall", "open", alice)
	message := nostrtest.Event(t, "bob", nostrtest.Kind(9), nostrtest.Channel("hall"))
	ofEvent := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindReport), nostrtest.CreatedAt(2),
		nostrtest.Content("why"), nostrtest.Tag("e", message.ID.String(), "spam"), nostrtest.Tag("p", bob.String()))
	ofUser := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindReport), nostrtest.CreatedAt(1),
		nostrtest.Tag("p", bob.String()))
	db.Insert(t, community, message, ofEvent, ofUser)
	db.Exec(t, `
INSERT INTO ingest.report_decisions (community_id, report_id, status, action, decided_by, decided_at)
VALUES ($1, $2, 'escalated', 'escalate', $3, to_timestamp(7.5))`, int64(community), ofUser.ID[:], alice[:])
	require.JSONEq(t, fmt.Sprintf(`[
		{"id":"%[1]s","report_event_id":"%[1]s","reporter_pubkey":"%[3]s","target_kind":"event","target":"%[4]s",
			"channel_id":"hall","report_type":"spam","note":"why","status":"open","resolved_by":null,"resolved_at":null,
			"action_id":null,"created_at":"1970-01-01T00:00:02Z"},
		{"id":"%[2]s","report_event_id":"%[2]s","reporter_pubkey":"%[3]s","target_kind":"pubkey","target":"%[5]s",
			"channel_id":null,"report_type":"other","note":null,"status":"escalated","action":"escalate",
			"resolved_by":"%[3]s","resolved_at":"1970-01-01T00:00:07Z","action_id":null,"created_at":"1970-01-01T00:00:01Z"}]`,
		ofEvent.ID, ofUser.ID, alice, message.ID, bob), get(api.ListReports.Route))

	db.Exec(t, `
WITH ban AS (INSERT INTO ingest.banned_pubkeys (community_id, pubkey, decided_by, decided_at, kept_since)
    VALUES ($1, $2, $2, to_timestamp(5), to_timestamp(3)))
INSERT INTO ingest.timeouts (community_id, pubkey, decided_by, decided_at, expires_at, reason)
VALUES ($1, $2, $3, to_timestamp(7), '2999-01-01Z', 'loud')`, int64(community), bob[:], alice[:])
	require.JSONEq(t, fmt.Sprintf(`[
		{"pubkey":"%s","banned":true,"ban_expires_at":null,"ban_reason":null,"muted_until":"2999-01-01T00:00:00Z",
			"removal_at":"1970-01-31T00:00:03Z",
			"mute_reason":"loud","actor_pubkey":"%s","updated_at":"1970-01-01T00:00:07Z"}]`, bob, alice),
		get(api.ListRestrictions.Route))
}

// A flood of reports from one member and their agent must not displace other reports. Banning the
// member hides the flood.
func TestListReports_PerMemberQuota(t *testing.T) {
	cfg := testConfig()
	cfg.MaxResponseSize = 4 << 20
	s, db := newService(t, cfg)
	serve(t, s)
	alice, mallory, bot := nostrtest.PubKey("alice"), nostrtest.PubKey("mallory"), nostrtest.PubKey("bot")
	community := db.Community(t, "open")
	db.Promote(t, community, "owner", alice)
	db.Exec(t, `INSERT INTO ingest.agents (community_id, pubkey, owner) VALUES ($1, $2, $3)`, int64(community),
		bot[:], mallory[:])
	at := nostrtest.Epoch
	report := func(author string, eventID nostr.ID, content string) *nostr.Event {
		at++
		return nostrtest.Event(t, author, nostrtest.Kind(nostr.KindReport), nostrtest.Tag("e", eventID.String(), "spam"),
			nostrtest.CreatedAt(at), nostrtest.Content(content))
	}
	const quota = 500
	serious := nostr.ID{1}
	all := []*nostr.Event{report("carol", serious, "")}
	flood := func(author string, n int, content string) {
		for i := range n {
			all = append(all, report(author, nostr.ID{2, byte(i >> 8), byte(i), author[0]}, content))
		}
	}
	flood("mallory", 40, strings.Repeat("x", 200<<10))
	flood("bot", 300, "")
	flood("mallory", 300, "")
	db.Insert(t, community, all...)
	owner := as(s, community, alice)
	lists := func() (reports []api.Report, events []managementEntry) {
		reports, err := api.ListReports.Call(t.Context(), owner, reportQuery(500, "open"))
		require.NoError(t, err)
		out, err := api.ReadManagement.Call(t.Context(), owner, api.ManagementMethod{Method: "listeventsneedingmoderation"})
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(out.Result, &events))
		return reports, events
	}
	_, events := lists()
	require.Len(t, events, quota+1, "a member and their agent must share one quota")
	require.Equal(t, serious.String(), events[quota].ID)

	db.Ban(t, community, mallory)
	reports, events := lists()
	require.Len(t, reports, 1)
	require.Len(t, events, 1)
	require.Equal(t, serious.String(), events[0].ID)

	// A reviewed report stays visible while its author is banned.
	dismissed := all[len(all)-1]
	db.Exec(t, `
INSERT INTO ingest.report_decisions (community_id, report_id, status, action, decided_by)
VALUES ($1, $2, 'dismissed', 'dismiss', $3)`,
		int64(community), dismissed.ID[:], alice[:])
	db.Exec(t, `INSERT INTO ingest.decided_reports (community_id, target_id, decided_by, decided_at)
		VALUES ($1, $2, $3, to_timestamp($4))`,
		int64(community), reportTarget(t, dismissed), alice[:], dismissed.CreatedAt)
	again, events := lists()
	require.Len(t, again, len(reports), "a dismissed report must not be listed as open")
	require.Len(t, events, 1)
	reports, err := api.ListReports.Call(t.Context(), owner, reportQuery(500, ""))
	require.NoError(t, err)
	require.Len(t, reports, 2)
	require.Equal(t, "dismissed", reports[0].Status)
	require.Equal(t, dismissed.ID, reports[0].ID)
}

func TestReports_OutlastTheirAuthorOnlyInAClosedCommunity(t *testing.T) {
	s, db := newService(t, testConfig())
	serve(t, s)
	for access, want := range map[string]int{"closed": 1, "open": 0} {
		community := db.Community(t, access)
		db.Promote(t, community, "owner", nostrtest.PubKey("alice"))
		db.Insert(t, community, nostrtest.Event(t, "leaver",
			nostrtest.Kind(nostr.KindReport), nostrtest.Tag("e", nostr.ID{1}.String(), "other")))
		db.Ban(t, community, nostrtest.PubKey("leaver"))
		reports, err := api.ListReports.Call(t.Context(), as(s, community, nostrtest.PubKey("alice")), reportQuery(9, "open"))
		require.NoError(t, err)
		require.Len(t, reports, want, access)

		db.Vanish(t, community, nostrtest.PubKey("leaver"), 1<<32)
		reports, err = api.ListReports.Call(t.Context(), as(s, community, nostrtest.PubKey("alice")), reportQuery(9, "open"))
		require.NoError(t, err)
		require.Empty(t, reports, "an erasure hides them at once")
	}
}

// reportTarget returns the ID of the reported event.
func reportTarget(t *testing.T, report *nostr.Event) []byte {
	t.Helper()
	text, _ := report.Tags.First("e")
	id, err := nostr.ParseID(text)
	require.NoError(t, err)
	return id[:]
}
