package admin_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestResolveReport_AppliesAction(t *testing.T) {
	f := storetest.New(t)
	revocations, closed := f.RecordRevocations(), f.NewClosedCommunity()
	bad := f.ValidatedEventIn(closed, "bob", nostrtest.Content("bad"))
	e := nostrtest.Tag("e", bad.Event.ID.String(), "spam")
	// The report's p tag blames the wrong user for bob's event.
	report := f.ValidatedEventIn(closed, "carol", nostrtest.Kind(nostr.KindReport), e, storetest.P("owner"))
	userReport := f.ValidatedEventIn(closed, "carol", nostrtest.Kind(nostr.KindReport), storetest.P("bob"),
		nostrtest.Content("rude"))
	emptyReport := f.ValidatedEventIn(closed, "carol", nostrtest.Kind(nostr.KindReport))
	f.MustAccept(bad, report, userReport, emptyReport)
	resolve := func(by string, ve *policy.ValidatedEvent, status, action string, more ...nostrtest.Option) policy.Verdict {
		return f.Submit(f.Command(closed, by, nostr.KindResolveReport,
			append(more, nostrtest.Tag("report", ve.Event.ID.String()), nostrtest.Tag("status", status),
				nostrtest.Tag("action", action))...))
	}
	status := func(ve *policy.ValidatedEvent) string {
		var s string
		require.NoError(t, f.Admin.QueryRow(t.Context(), `
SELECT coalesce((SELECT status || ' ' || action FROM ingest.report_decisions
    WHERE community_id = $1 AND report_id = $2), '')`,
			closed, ve.Event.ID[:]).Scan(&s))
		return s
	}
	require.Equal(t, moderation.ModeratorsOnly, resolve("bob", report, "dismissed", "dismiss"))
	require.Equal(t, moderation.ReportNotFound, resolve("admin", bad, "dismissed", "dismiss"))
	require.Equal(t, moderation.ReportHasNoUser, resolve("admin", emptyReport, "resolved", "ban"))
	require.Equal(t, moderation.ReportHasNoEvent, resolve("admin", userReport, "resolved", "delete"))
	require.Empty(t, status(report))

	require.Equal(t, policy.Verdict{}, resolve("admin", report, "resolved", "escalate"))
	require.Equal(t, "escalated escalate", status(report))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.decided_reports`))
	require.Equal(t, policy.Verdict{},
		resolve("owner", report, "resolved", "timeout", storetest.Expiration(time.Now().Add(time.Hour))))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.timeouts WHERE pubkey = $1`,
		storetest.Key("bob")), "the event's real author must be sanctioned")
	require.Equal(t, policy.Verdict{}, resolve("admin", report, "resolved", "delete"))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.banned_events WHERE id = $1`, bad.Event.ID[:]),
		"the event must be banned")
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.decided_reports WHERE target_id = $1`, bad.Event.ID[:]))
	f.EmptyTrash()
	require.Equal(t, moderation.ReportAuthorUnknown, resolve("admin", report, "resolved", "ban"))

	require.Empty(t, *revocations)
	require.Equal(t, policy.Verdict{}, resolve("admin", userReport, "resolved", "kick"))
	require.Equal(t, policy.Verdict{}, resolve("admin", userReport, "resolved", "ban"))
	require.Len(t, *revocations, 2)
	require.Equal(t, "resolved ban", status(userReport))
	require.Equal(t, policy.Verdict{}, resolve("admin", emptyReport, "dismissed", "dismiss"))
	require.Equal(t, 6, f.Count(`SELECT count(*) FROM ingest.moderation_actions WHERE report_id IS NOT NULL`))

	f.Count(`UPDATE ingest.events SET expires_at = 1000 WHERE id = $1 RETURNING 1`, userReport.Event.ID[:])
	require.Equal(t, moderation.ReportNotFound, resolve("admin", userReport, "dismissed", "dismiss"))
}

// Moderators must receive reports about channels that they cannot see, and the verdict must not
// reveal whether a channel exists.
func TestReport_IgnoresChannelTag(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("secret", nostrtest.Tag("private"))
	for _, author := range []string{"owner", "mallory"} {
		for _, h := range []string{"secret", "nowhere", "no channel id!"} {
			report := f.ValidatedEvent(author, nostrtest.Kind(nostr.KindReport), storetest.P("carol"), nostrtest.Tag("h", h))
			f.MustAccept(report)
			require.Empty(t, f.StoredIn(report))
		}
	}
}
