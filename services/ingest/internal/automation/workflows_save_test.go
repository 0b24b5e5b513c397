package automation_test

import (
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// workflowsFixture has a private channel "ops" that alice owns. Its member bob has saved a workflow.
type workflowsFixture struct {
	*storetest.Fixture
	id    string
	saved *policy.ValidatedEvent
}

func newWorkflowsFixture(t *testing.T) *workflowsFixture {
	t.Helper()
	f := &workflowsFixture{Fixture: storetest.New(t).WithKey(), id: uuid.New().String()}
	f.MustAccept(
		f.command("alice", nostr.KindCreateChannel, "ops", nostrtest.Tag("private")),
		f.command("alice", nostr.KindPutUser, "ops", storetest.P("bob")),
		f.command("alice", nostr.KindPutUser, "ops", storetest.P("carol")),
	)
	f.saved = f.save("bob", "ops")
	require.True(t, f.Submit(f.saved).Accepted())
	return f
}

func (f *workflowsFixture) command(
	author string, kind nostr.Kind, h string, opts ...nostrtest.Option,
) *policy.ValidatedEvent {
	return f.Command(f.Community, author, kind, append(opts, nostrtest.Channel(h))...)
}

func (f *workflowsFixture) save(author, h string, opts ...nostrtest.Option) *policy.ValidatedEvent {
	return f.command(author, nostr.KindWorkflow, h, append(opts, nostrtest.Tag("d", f.id),
		nostrtest.Content("{name: x, trigger: {on: manual}, steps: [{id: a, action: delay, duration: 1}]}"))...)
}

func (f *workflowsFixture) live() int {
	return f.Count(`SELECT count(*) FROM workflow.live_definitions`)
}

func TestDeleteEvent_LetsChannelAdminDeleteWorkflow(t *testing.T) {
	f := newWorkflowsFixture(t)
	f.MustAccept(f.command("alice", nostr.KindDeleteEvent, "ops", storetest.E(f.saved)))
	require.Zero(t, f.live())
	require.False(t, f.Submit(f.saved).Accepted(), "resubmission must be blocked")
	f.EmptyTrash()
	require.Equal(t, policy.BannedEvent, f.Submit(f.saved))
}

func TestDeleteEvent_DoesNotLetMemberDeleteWorkflow(t *testing.T) {
	f := newWorkflowsFixture(t)
	require.False(t, f.Submit(f.command("carol", nostr.KindDeleteEvent, "ops", storetest.E(f.saved))).Accepted())
	require.Equal(t, 1, f.live())
}

func TestSave_RejectsStepThatCanNeverSucceed(t *testing.T) {
	for step, want := range map[string]string{
		"action: send_message, text: x, channel: ops":           "",
		"action: send_message, text: x, channel: dev":           "only to its own channel",
		"action: send_message, text: '{{steps.b.output.body}}'": "unknown variable",
		"action: add_reaction, emoji: x":                        "requires a message_posted",
	} {
		_, v := storetest.Check(nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindWorkflow), nostrtest.Channel("ops"),
			nostrtest.Tag("d", uuid.New().String()),
			nostrtest.Content("{name: x, trigger: {on: manual}, steps: [{id: a, "+step+"}]}")))
		require.Equal(t, want == "", v.Accepted(), "%s: %s", step, v.Message)
		require.Contains(t, v.Message, want)
	}
}

func TestSave_NeedsARecentSignInToTakeOver(t *testing.T) {
	f := newWorkflowsFixture(t)
	revision := nostrtest.Tag(nostr.RevisionTag, storetest.HexID(f.saved))
	stolen := f.save("alice", "ops", revision)
	stolen.Origin = origin.New(origin.Step{Means: origin.Session, Credential: "old", Person: stolen.Event.PubKey})
	stolen.SelfSigned = false
	require.Equal(t, errcode.RecentSignInRequired, f.Submit(stolen).Code)
	require.Contains(t, f.Submit(f.save("alice", "ops", revision)).Message, "is now yours")
}

func TestSave_TreatsHiddenIDAsUnused(t *testing.T) {
	f := newWorkflowsFixture(t)
	f.MustAccept(f.command("mallory", nostr.KindCreateChannel, "den"))
	require.Equal(t, policy.Response(map[string]any{"workflow_id": f.id}), f.Submit(f.save("mallory", "den")))
	require.Equal(t, 2, f.live())
}

func TestTrigger_PrefersOwnWorkflowWithSharedID(t *testing.T) {
	f := newWorkflowsFixture(t)
	f.MustAccept(f.command("mallory", nostr.KindCreateChannel, "den"))
	require.True(t, f.Submit(f.save("mallory", "den")).Accepted())
	f.MustAccept(f.command("alice", nostr.KindPutUser, "ops", storetest.P("mallory")))
	for _, name := range []string{"bob", "mallory"} {
		id := nostrtest.Tag("d", f.id)
		v := f.Submit(f.Command(f.Community, name, nostr.KindTriggerWorkflow, id, nostrtest.Content("")))
		require.True(t, v.Accepted(), v.Message)
		require.Equal(t, 1, f.Count(`SELECT count(*) FROM workflow.runs WHERE author = $1`, storetest.Key(name)))
	}
}

func TestWorkflows_EnforceLimits(t *testing.T) {
	f := newWorkflowsFixture(t)
	trigger := func() string {
		return f.Send("bob", nostr.KindTriggerWorkflow, "", nostrtest.Tag("d", f.id), nostrtest.Content("")).Message
	}
	require.Contains(t, trigger(), "run_id")
	f.Exec(`INSERT INTO workflow.runs (id, community_id, definition, version, trigger, author, person)
SELECT gen_random_uuid(), community_id, definition, version, '{}', author, person
FROM workflow.runs, generate_series(2, 10000) WHERE community_id = $1`)
	require.Contains(t, trigger(), "too many unfinished runs")

	saveAnother := func() string {
		f.id = uuid.New().String()
		return f.Submit(f.save("bob", "ops")).Message
	}
	for range 49 {
		require.Contains(t, saveAnother(), "workflow_id")
	}
	require.Contains(t, saveAnother(), "at most 50 workflows")
	f.MustSend("alice", nostr.KindEditMetadata, "ops", nostrtest.Tag("archived", "true"))
	require.Equal(t, policy.ChannelArchived.Message, saveAnother())
	f.Moderate(moderation.AllowKind(nostr.KindChat))
	require.Contains(t, saveAnother(), "not accepted here")
}
