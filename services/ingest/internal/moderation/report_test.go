package moderation_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestResolveReport_AppliesAction(t *testing.T) {
	f := storetest.New(t)
	revocations, closed := f.RecordRevocations(), f.NewClosedCommunity()
	bad := f.CandidateIn(closed, "bob", nostrtest.Content("bad"))
	e := nostrtest.Tag("e", bad.Event.ID.String(), "spam")
	// The reporter accuses somebody else of bob's event.
	report := f.CandidateIn(closed, "carol", nostrtest.Kind(nostr.KindReport), e, storetest.P("owner"))
	ofKey := f.CandidateIn(closed, "carol", nostrtest.Kind(nostr.KindReport), storetest.P("bob"),
		nostrtest.Content("rude"))
	vague := f.CandidateIn(closed, "carol", nostrtest.Kind(nostr.KindReport))
	f.MustAccept(bad, report, ofKey, vague)
	resolve := func(by string, c *policy.Candidate, status, action string, more ...nostrtest.Option) policy.Verdict {
		v, _ := f.Execute(f.Command(closed, by, nostr.KindResolveReport,
			append(more, nostrtest.Tag("report", c.Event.ID.String()),
				nostrtest.Tag("status", status), nostrtest.Tag("action", action))...))
		return v
	}
	status := func(c *policy.Candidate) string {
		var s string
		require.NoError(t, f.Admin.QueryRow(t.Context(), `
SELECT coalesce((SELECT status || ' ' || action FROM ingest.report_decisions WHERE community_id = $1 AND report_id = $2), '')`,
			closed, c.Event.ID[:]).Scan(&s))
		return s
	}
	require.Equal(t, moderation.ModeratorsOnly, resolve("bob", report, "dismissed", "dismiss"))
	require.Equal(t, moderation.ReportNotFound, resolve("admin", bad, "dismissed", "dismiss"))
	require.Equal(t, moderation.ReportHasNoUser, resolve("admin", vague, "resolved", "ban"))
	require.Equal(t, moderation.ReportHasNoEvent, resolve("admin", ofKey, "resolved", "delete"))
	require.Empty(t, status(report))

	require.Equal(t, policy.Verdict{}, resolve("admin", report, "resolved", "escalate"))
	require.Equal(t, "escalated escalate", status(report))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.decided_reports`))
	require.Equal(t, policy.Verdict{},
		resolve("owner", report, "resolved", "timeout", storetest.Expiration(time.Now().Add(time.Hour))))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.timeouts WHERE pubkey = $1`,
		storetest.Key("bob")), "the author")
	require.Equal(t, policy.Verdict{}, resolve("admin", report, "resolved", "delete"))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.banned_events WHERE id = $1`, bad.Event.ID[:]),
		"it may not come back")
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.decided_reports WHERE target_id = $1`, bad.Event.ID[:]))
	require.Equal(t, moderation.OwnerProtected, resolve("admin", report, "resolved", "ban"),
		"the event is gone: the reporter's word")

	require.Empty(t, *revocations)
	require.Equal(t, policy.Verdict{}, resolve("admin", ofKey, "resolved", "kick"))
	require.Equal(t, policy.Verdict{}, resolve("admin", ofKey, "resolved", "ban"))
	require.Len(t, *revocations, 2)
	require.Equal(t, "resolved ban", status(ofKey))
	require.Equal(t, policy.Verdict{}, resolve("admin", vague, "dismissed", "dismiss"))
	require.Equal(t, 6, f.Count(`SELECT count(*) FROM ingest.moderation_actions WHERE report_id IS NOT NULL`))
}

// Moderators get every report, also one about a channel that they do not see: what its h tag says
// means nothing, and so tells nothing either.
func TestReport_IgnoresChannelTag(t *testing.T) {
	f := storetest.New(t)
	f.CreateChannel("secret", nostrtest.Tag("private"))
	for _, author := range []string{"owner", "mallory"} {
		for _, h := range []string{"secret", "nowhere", "no channel id!"} {
			report := f.Candidate(author, nostrtest.Kind(nostr.KindReport), storetest.P("carol"), nostrtest.Tag("h", h))
			f.MustAccept(report)
			require.Empty(t, f.StoredIn(report))
		}
	}
}
