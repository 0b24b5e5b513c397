package e2e_test

import (
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

var allowLoopbackWebhooks = e2e.Configure(func(c *apiary.Config) { c.Workflow.WebhookAllow = []string{"127.0.0.1"} })

func TestWorkflows_AllInOne(t *testing.T) {
	prereq.Release(t, "repeats TestWorkflows_Split")
	t.Parallel()
	workflowSuite(t, e2e.AllInOne(t, allowLoopbackWebhooks))
}

func TestWorkflows_Split(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	workflowSuite(t, e2e.New(t, allowLoopbackWebhooks, e2e.Gateways(2), e2e.Ingests(2), e2e.Replicas("workflow", 2)))
}

func workflowSuite(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	admin := user(t, "admin")
	c.SetRole(t, "localhost", admin, "admin")
	mustCommand(t, e2e.Dial(t, c.Gateway(0), admin), nostr.KindRelaySetProfile, nostrtest.Tag("outgoing_webhooks", "true"))
	for name, test := range map[string]func(*workflowFixture){
		"incident_triage":                      testIncidentTriage,
		"all_actions":                          testWorkflowActions,
		"reaction_and_diff_triggers":           testReactionAndDiffTriggers,
		"loops":                                testWorkflowLoops,
		"incoming_webhook":                     testIncomingWebhook,
		"concurrent_decisions":                 testConcurrentDecisions,
		"versions":                             testWorkflowVersions,
		"permissions":                          testWorkflowPermissions,
		"read_only_approver":                   testReadOnlyApprover,
		"secrets":                              testWorkflowSecrets,
		"moderation":                           testWorkflowModeration,
		"community_admin":                      testWorkflowCommunityAdmin,
		"self_approval":                        testSelfApproval,
		"cancel":                               testCancelRun,
		"workflow_run_confinement":             testWorkflowConfinement,
		"approval_token_is_community_confined": testApprovalConfinement,
	} {
		t.Run(name, func(t *testing.T) { test(newWorkflowFixture(t, c)) })
	}
	t.Run("channel_webhooks", func(t *testing.T) { webhookSuite(t, c) })
}

// workflowFixture is a private channel with an owner, a member and a workflow ID.
type workflowFixture struct {
	*channelFixture
	member   *e2e.Client
	workflow string
	live     *e2e.Sub
	saves    int64
}

func newWorkflowFixture(t *testing.T, c *e2e.Cluster) *workflowFixture {
	t.Helper()
	f := &workflowFixture{channelFixture: newChannel(t, c, nostrtest.Tag("private")), workflow: uuid.New().String()}
	f.member = f.dial("member")
	f.mustPublish(f.owner, nostr.KindPutUser, pTag(user(t, "member")))
	f.live = f.owner.Subscribe(inChannel(f.id))
	return f
}

func (f *workflowFixture) save(client *e2e.Client, source string, opts ...nostrtest.Option) e2e.Verdict {
	f.saves++
	return client.Publish(client.Sign(append(opts, nostrtest.Kind(nostr.KindWorkflow), nostrtest.Channel(f.id),
		nostrtest.Tag("d", f.workflow), nostrtest.Content(source), nostrtest.CreatedAt(time.Now().Unix()-100+f.saves))...))
}

// workflowCommand signs a unique trigger or decision.
func workflowCommand(client *e2e.Client, kind nostr.Kind, d string) *nostr.Event {
	return client.Sign(nostrtest.Kind(kind), nostrtest.Tag("d", d), nostrtest.Content(`{"n":"`+uuid.New().String()+`"}`))
}

func (*workflowFixture) send(client *e2e.Client, kind nostr.Kind, d string) e2e.Verdict {
	return client.Publish(workflowCommand(client, kind, d))
}

// accepted requires an OK with a response and returns its fields.
func (f *workflowFixture) accepted(v e2e.Verdict) (fields map[string]string) {
	f.Helper()
	require.True(f, v.OK, v.Message)
	require.NoError(f, json.Unmarshal([]byte(strings.TrimPrefix(v.Message, "response:")), &fields), v.Message)
	return fields
}

func (f *workflowFixture) rejected(message string, v e2e.Verdict) {
	f.Helper()
	require.False(f, v.OK, v.Message)
	require.Contains(f, v.Message, message)
}

// await returns the next relay-signed event of a kind. It fails if a run fails first.
func (f *workflowFixture) await(kind nostr.Kind) *nostr.Event {
	f.Helper()
	for {
		ev := f.live.Next()
		if ev.Kind == kind && ev.PubKey == nostrtest.PubKey(e2e.RelayKey) {
			return ev
		}
		require.NotEqual(f, nostr.KindWorkflowFailed, ev.Kind, ev.Content)
	}
}

func (f *workflowFixture) runsPath() string { return "/workflows/" + f.workflow + "/runs" }

func (f *workflowFixture) get(suffix string, result any) {
	f.Helper()
	status, body := e2e.Get(f, f.c.Gateway(0), "localhost", user(f.T, "owner"), f.runsPath()+suffix)
	require.Equal(f, http.StatusOK, status, body)
	require.NoError(f, json.Unmarshal([]byte(body), result))
}

// awaitRun waits for a status event and returns its run.
func (f *workflowFixture) awaitRun(kind nostr.Kind) (run api.Run) {
	f.Helper()
	id, _ := f.await(kind).Tags.First("run")
	f.get("/"+id, &run)
	return run
}

func (f *workflowFixture) awaitSkips(reason string, count int64) (list api.RunList) {
	f.Helper()
	jobtest.Eventually(f, func() bool {
		f.get("", &list)
		return slices.ContainsFunc(list.Skipped, func(s api.Skip) bool { return s.Reason == reason && s.Count >= count })
	}, time.Minute, 50*time.Millisecond, reason)
	return list
}

// gatedWorkflow waits for an approval and then posts a message.
func gatedWorkflow(approver, text string) string {
	return `
name: Gated
trigger: {on: webhook}
steps:
  - {id: gate, action: request_approval, from: "` + approver + `", message: Proceed, timeout: 7d}
  - {id: post, action: send_message, text: "` + text + `"}`
}

// startGated saves and triggers a gatedWorkflow. It returns the run ID and the approval reference.
func (f *workflowFixture) startGated(client *e2e.Client, approver string) (run, ref string) {
	f.Helper()
	f.accepted(f.save(client, gatedWorkflow(approver, "approved")))
	run = f.accepted(f.send(client, nostr.KindTriggerWorkflow, f.workflow))["run_id"]
	return run, f.await(nostr.KindApprovalRequested).DTag()
}

// fastForward simulates the passing of time by moving a waiting run's deadlines and timer back.
func (f *workflowFixture) fastForward(run string, d time.Duration) {
	f.Helper()
	jobtest.Eventually(f, func() bool {
		tag, err := f.c.DB().Exec(f.Context(), `
WITH job AS (
    UPDATE workflow.river_job SET scheduled_at = scheduled_at - $2::interval, state = 'available'
    WHERE args->>'run' = $1 AND state = 'scheduled' RETURNING (args->>'run')::uuid AS run
), approval AS (
    UPDATE workflow.approvals SET expires_at = expires_at - $2 FROM job WHERE run_id = job.run
)
UPDATE workflow.runs SET state = jsonb_set(state::jsonb, '{wake_at}', to_jsonb((state->>'wake_at')::timestamptz - $2))
FROM job WHERE id = job.run`, run, d)
		require.NoError(f, err)
		return tag.RowsAffected() == 1
	}, time.Minute, 50*time.Millisecond)
}

func testIncidentTriage(f *workflowFixture) {
	source, err := os.ReadFile("testdata/incident-triage.yaml")
	require.NoError(f, err)
	require.Equal(f, map[string]string{"workflow_id": f.workflow}, f.accepted(f.save(f.owner, string(source))))
	report := func(text string) {
		f.mustPublish(f.member, nostr.KindChat, nostrtest.Content(text))
		f.await(nostr.KindWorkflowTriggered)
		f.await(nostr.KindWorkflowStepStarted)
		require.Equal(f, "P1 incident detected: "+text, f.await(nostr.KindChat).Content)
		f.await(nostr.KindWorkflowStepCompleted)
	}

	report("P1 in staging {{trigger.author}} \x00")
	require.Equal(f, api.StatusSkipped, f.awaitRun(nostr.KindWorkflowCompleted).Trace[1].Status)

	report("P1 in production, to approve")
	request := f.await(nostr.KindApprovalRequested)
	require.Contains(f, request.Tags, nostr.Tag{"p", nostrtest.PubKey(user(f.T, "member")).String()})
	f.rejected("not the designated approver", f.send(f.owner, nostr.KindGrantApproval, request.DTag()))
	require.Equal(f, "granted", f.accepted(f.send(f.member, nostr.KindGrantApproval, request.DTag()))["status"])
	require.Equal(f, request.DTag(), f.await(nostr.KindApprovalGranted).DTag())
	require.Equal(f, true, f.awaitRun(nostr.KindWorkflowCompleted).Trace[1].Output["approved"])

	report("P1 in production, to deny")
	f.accepted(f.send(f.member, nostr.KindDenyApproval, f.await(nostr.KindApprovalRequested).DTag()))
	f.await(nostr.KindApprovalDenied)
	require.Equal(f, "approval_denied", f.awaitRun(nostr.KindWorkflowCanceled).ErrorCode)

	report("P1 in production, to ignore")
	request = f.await(nostr.KindApprovalRequested)
	run, _ := request.Tags.First("run")
	f.fastForward(run, 24*time.Hour)
	f.await(nostr.KindWorkflowStepFailed)
	require.Equal(f, "approval_expired", f.awaitRun(nostr.KindWorkflowFailed).ErrorCode)
	f.rejected("already expired", f.send(f.member, nostr.KindGrantApproval, request.DTag()))

	f.mustPublish(f.member, nostr.KindChat, nostrtest.Content("lunch?"))
	require.Len(f, f.awaitSkips("filter_false", 1).Runs, 4)
}

func TestWorkflows_ApprovalSurvivesRestart(t *testing.T) {
	t.Parallel()
	f := newWorkflowFixture(t, e2e.New(t))
	run, ref := f.startGated(f.owner, "any")
	f.fastForward(run, 6*24*time.Hour)
	f.c.Kill(t, "workflow-1")
	f.accepted(f.send(f.member, nostr.KindGrantApproval, ref))
	f.c.Restart(t, "workflow-1")
	require.Equal(t, "approved", f.await(nostr.KindChat).Content)
}

func testConcurrentDecisions(f *workflowFixture) {
	run, ref := f.startGated(f.owner, "any")
	const decisions = 8
	verdicts := make(chan e2e.Verdict)
	for i := range decisions {
		client := []*e2e.Client{f.owner, f.member}[i%2]
		event := workflowCommand(client, []nostr.Kind{nostr.KindGrantApproval, nostr.KindDenyApproval}[i%2], ref)
		go func() {
			v, _ := client.TryPublish(event)
			verdicts <- v
		}()
	}
	var winners []string
	for range decisions {
		if v := <-verdicts; v.OK {
			winners = append(winners, f.accepted(v)["status"])
		} else {
			f.rejected("approval already", v)
		}
	}
	var list api.ApprovalList
	f.get("/"+run+"/approvals", &list)
	require.Equal(f, []string{string(list.Approvals[0].Status)}, winners)
	f.await(map[string]nostr.Kind{
		"granted": nostr.KindWorkflowCompleted, "denied": nostr.KindWorkflowCanceled,
	}[winners[0]])
}

func testWorkflowVersions(f *workflowFixture) {
	_, ref := f.startGated(f.owner, "any")
	updated := gatedWorkflow("any", "updated")
	f.rejected("line 1, column 1: missing field", f.save(f.owner, "name: x"))
	f.rejected("changed since", f.save(f.owner, updated, nostrtest.Tag("expected-revision", ref)))
	f.accepted(f.save(f.owner, updated))
	f.accepted(f.send(f.owner, nostr.KindGrantApproval, ref))
	require.Equal(f, "approved", f.await(nostr.KindChat).Content, "a run keeps its version")

	trigger := workflowCommand(f.owner, nostr.KindTriggerWorkflow, f.workflow)
	run := f.accepted(f.owner.Publish(trigger))
	require.Equal(f, run, f.accepted(f.owner.Publish(trigger)), "a resent trigger returns the same run")
	f.accepted(f.send(f.owner, nostr.KindGrantApproval, f.await(nostr.KindApprovalRequested).DTag()))
	require.Equal(f, "updated", f.await(nostr.KindChat).Content)

	f.accepted(f.save(f.owner, updated+"\nenabled: false"))
	address := nostrtest.Tag("a", "30620:"+trigger.PubKey.String()+":"+f.workflow)
	requireRejection(f.T, f.member, "must be event author", nostrtest.Kind(nostr.KindDeletion), address)
	f.rejected("workflow is disabled", f.send(f.owner, nostr.KindTriggerWorkflow, f.workflow))
	f.owner.MustPublish(nostrtest.Kind(nostr.KindDeletion), address)
	f.rejected("workflow not found", f.send(f.owner, nostr.KindTriggerWorkflow, f.workflow))
}

func testCancelRun(f *workflowFixture) {
	run, ref := f.startGated(f.owner, "any")
	cancel := func(name string) int {
		status, _ := e2e.Post(f, f.c.Gateway(0), "localhost", user(f.T, name), f.runsPath()+"/"+run+"/cancel", "")
		return status
	}
	require.Equal(f, http.StatusForbidden, cancel("member"))
	require.Equal(f, http.StatusOK, cancel("owner"))
	require.Equal(f, api.StatusCanceled, f.awaitRun(nostr.KindWorkflowCanceled).Status)
	f.rejected("approval already cancel", f.send(f.owner, nostr.KindGrantApproval, ref))
}
