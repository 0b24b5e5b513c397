package operator

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

func (s *journalSite) setAccess(access api.Access) {
	_, err := api.UpdateSettings.Call(s.Context(), s.as("alice"), api.Settings{Access: &access})
	require.NoError(s, err)
}

func TestRestore_KeepsClosedWhatWasClosedSinceTheBackup(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	ctx := t.Context()
	alice := s.as("alice")
	s.operate("set " + teamHost + " allowed_access=closed,open")
	s.setAccess(api.AccessOpen)
	lobby := nostrtest.Channel("lobby")
	s.publish("alice", nostr.KindCreateChannel, lobby, nostrtest.Tag("name", "lobby"))
	s.publish("alice", nostr.KindChat, lobby, nostrtest.Content("hello"))
	const source = "name: hook\ntrigger: {on: webhook}\nsteps: [{id: say, action: send_message, text: hello}]\n"
	_, err := alice.ApplyWorkflow(ctx, "plans", source, sdk.ApplyOptions{})
	require.NoError(t, err)
	s.publish("alice", nostr.KindGitRepository, nostrtest.Tag("d", "site"), nostrtest.Tag("buzz-channel", "lobby"))
	s.backUp()

	s.setAccess(api.AccessClosed)
	s.publish("alice", nostr.KindEditMetadata, lobby, nostrtest.Tag("visibility", "private"))
	saved, err := alice.Query(ctx, sdk.Tagged('h', []string{"plans"}, nostr.KindWorkflow))
	require.NoError(t, err)
	s.publish("alice", nostr.KindDeletion, nostrtest.Tag("e", saved[0].ID.String()))
	s.publish("alice", nostr.KindDeletion, nostrtest.Tag("a", "30617:"+hexKey("alice")+":site"))
	s.operate("transfer " + teamHost + " " + hexKey("bob"))

	next := s.lose()
	out := next.refusesRestore(JournalFlags{}, "--journal=apply")
	for _, change := range []string{
		"set access to closed", "mark the channel lobby as private", "delete the workflow " + saved[0].DTag(),
		"delete the repository site", "demote " + hexKey("alice") + " to member",
	} {
		require.Contains(t, out, change)
	}
	_, err = next.tryRestore(JournalFlags{})
	require.True(t, strings.HasPrefix(err.Error(), "add --journal=apply"), "no entry of the archive is to blame: %v", err)

	next.mustRestore(JournalFlags{Journal: answerApply})
	next.serve()
	next.awaitReplay()
	require.Eventually(t, func() bool { return next.reads(next.as("carol")) }, time.Minute, 200*time.Millisecond)
	for _, outsider := range []string{"stranger", "carol"} {
		_, err := next.as(outsider).History(ctx, "lobby", sdk.Page{Limit: 1})
		require.Error(t, err, outsider)
	}
	require.Equal(t, 1, next.count(`ingest.communities WHERE access = 'closed'`))
	require.Zero(t, next.count(`ingest.community_members WHERE role = 'owner'`), "the journal grants nothing")
	require.Zero(t, next.count(`workflow.live_definitions`))
	require.Zero(t, next.count(`media.repositories WHERE orphaned_at IS NULL`))
	next.operate("transfer " + teamHost + " " + hexKey("bob"))
}

func TestRestore_FollowsMergesAndWorkflowEdits(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	ctx := t.Context()
	const head = "name: hook\ntrigger: {on: webhook}\nsteps: "
	apply := func(step string) {
		_, err := s.as("alice").ApplyWorkflow(ctx, "plans", head+step, sdk.ApplyOptions{})
		require.NoError(t, err)
	}
	apply(`[{id: tell, action: send_dm, to: "` + hexKey("carol") + `", text: hello}]`)
	s.backUp()

	apply(`[{id: say, action: send_message, text: hello}]`)
	var community tenant.ID // this relay has no company sign-in, whose tests check that a merge is recorded
	require.NoError(t, s.db.QueryRow(ctx, `SELECT community_id FROM ingest.community_hosts WHERE host = $1`,
		teamHost).Scan(&community))
	merge := journal.Act{Kind: journal.Merge, Target: hexKey("bob"), Value: hexKey("bob's own")}
	_, err := commitlog.Journal(community, merge).Exec(ctx, s.db)
	require.NoError(t, err)
	s.operate("member-add " + teamHost + " " + merge.Value)
	s.operate("offboard " + teamHost + " " + merge.Value + " --yes")

	next := s.lose()
	next.mustRestore(JournalFlags{Journal: answerApply})
	next.serve()
	next.awaitReplay()
	require.Eventually(t, func() bool { return next.reads(next.as("carol")) }, time.Minute, 200*time.Millisecond)
	require.False(t, next.reads(next.as("bob")))
	require.Equal(t, 1, next.count(`workflow.definitions WHERE suspended`))
}

func TestJournal_FindsNothingToTakeFromAnEmptyCommunity(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	const id = "00000000-0000-4000-8000-000000000001"
	for _, kind := range journal.Kinds() {
		act := journal.Act{Kind: kind, Target: id, Value: "1"}
		var takesAway bool
		require.NoError(t, s.db.QueryRow(t.Context(), kind.TakesAway(), -1, act, []byte{}).Scan(&takesAway), kind)
		require.False(t, takesAway && strings.Contains(kind.TakesAway(), "EXISTS"), kind)
	}
}

func TestDoctor_ReportsAJournalThatCannotBeStored(t *testing.T) {
	t.Parallel()
	s := newJournalSite(t)
	s.awaitNone(`commitlog.journal WHERE NOT stored`)
	dirs, err := filepath.Glob(filepath.Join(s.host.DataDir, "media", "journal"))
	require.NoError(t, err)
	require.Len(t, dirs, 1)
	require.NoError(t, os.RemoveAll(dirs[0]))
	require.NoError(t, os.WriteFile(dirs[0], nil, 0o600)) // permissions would not stop root
	s.awaitDiagnosis("would refuse the record of the next erasure")
	s.operate("offboard " + teamHost + " " + hexKey("bob") + " --yes")
	s.awaitDiagnosis("revocations are not being recorded")
}
