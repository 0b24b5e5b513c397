package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func testWorkflowPermissions(f *workflowFixture) {
	const calling = "name: x\ntrigger: {on: manual}\nsteps: [{id: a, action: call_webhook, url: 'http://127.0.0.1'}]"
	f.rejected("not a channel member", f.save(f.dial("outsider"), calling))
	f.rejected("require the owner or admin role", f.save(f.member, calling))

	_, ref := f.startGated(f.member, "role:admin")
	f.rejected("different owner", f.save(f.owner, calling))
	f.rejected("not authorized", f.send(f.owner, nostr.KindTriggerWorkflow, f.workflow))
	f.rejected("not the designated approver", f.send(f.member, nostr.KindGrantApproval, ref))

	f.mustPublish(f.owner, nostr.KindRemoveUser, pTag(user(f.T, "member")))
	f.accepted(f.send(f.owner, nostr.KindGrantApproval, ref))
	require.Equal(f, "owner_access_lost", f.awaitRun(nostr.KindWorkflowFailed).ErrorCode)
	require.Empty(f, f.owner.Query(f.chat()))
}

// A decision's note is posted in the channel, so being named does not let a reader decide, even one who never joined.
func testReadOnlyApprover(f *workflowFixture) {
	f.mustPublish(f.owner, nostr.KindEditMetadata,
		nostrtest.Tag("visibility", "open"), nostrtest.Tag("join_role", "guest"))
	name := user(f.T, "reader")
	reader := f.dial("reader")
	_, ref := f.startGated(f.owner, nostrtest.PubKey(name).String())
	f.rejected("not the designated approver", f.send(reader, nostr.KindGrantApproval, ref))

	f.mustPublish(reader, nostr.KindJoinRequest)
	f.rejected("not the designated approver", f.send(reader, nostr.KindGrantApproval, ref))

	f.mustPublish(f.owner, nostr.KindPutUser, pTag(name), nostrtest.Tag("role", "member"))
	f.accepted(f.send(reader, nostr.KindGrantApproval, ref))
	f.awaitRun(nostr.KindWorkflowCompleted)
}

// api returns an SDK client for one of the fixture's users.
func (f *workflowFixture) api(name string) *sdk.Client {
	relay := sdk.New(sdk.Config{URL: f.c.Gateway(0), Key: nostrtest.Key(user(f.T, name))})
	f.Cleanup(relay.Close)
	return relay
}

// A secret reaches its origin, and nothing that the channel's members can read.
func testWorkflowSecrets(f *workflowFixture) {
	received := make(chan string, 1)
	origin, receiver := startReceiver(f.T, func(w http.ResponseWriter, r *http.Request) {
		received <- r.Header.Get("Authorization")
		fmt.Fprint(w, r.Header.Get("Authorization"))
	})
	f.accepted(f.save(f.owner, `
name: Deploy
trigger: {on: manual}
steps: [{id: a, action: call_webhook, url: "`+receiver+`", headers: {Authorization: "Bearer {{secrets.KEY}}"}}]`))
	ref := api.SecretRef{Workflow: uuid.MustParse(f.workflow), Name: "KEY"}
	secret := api.SecretValue{SecretRef: ref, Origin: origin, Value: "hunter2"}
	state, err := api.SetSecret.Call(f.Context(), f.api("owner"), secret)
	require.NoError(f, err)
	require.Equal(f, "KEY", state.Secrets[0].Name)

	f.accepted(f.send(f.owner, nostr.KindTriggerWorkflow, f.workflow))
	run := f.awaitRun(nostr.KindWorkflowCompleted)
	require.Equal(f, "Bearer hunter2", <-received)
	require.NotContains(f, fmt.Sprint(run.Trace), "hunter2")
	for _, ev := range f.member.Query(inChannel(f.id)) {
		require.NotContains(f, ev.Content, "hunter2")
	}
}

// A channel admin disables a member's workflow, which the member cannot undo, and then deletes it.
func testWorkflowModeration(f *workflowFixture) {
	id := uuid.MustParse(f.workflow)
	admin := f.api("owner")
	f.accepted(f.save(f.member, gatedWorkflow("any", "approved")))
	_, err := api.DisableWorkflow.Call(f.Context(), admin, api.WorkflowRef{ID: id})
	require.NoError(f, err)
	f.accepted(f.save(f.member, gatedWorkflow("any", "saved again")))
	f.rejected("disabled", f.send(f.member, nostr.KindTriggerWorkflow, f.workflow))
	_, err = api.EnableWorkflow.Call(f.Context(), f.api("member"), api.WorkflowRef{ID: id})
	require.ErrorIs(f, err, sdk.ErrDenied)

	require.NoError(f, admin.DeleteWorkflow(f.Context(), id))
	_, err = api.GetWorkflow.Call(f.Context(), admin, api.WorkflowRef{ID: id})
	require.ErrorIs(f, err, sdk.ErrNotFound)
}

// otherCommunity creates a second community with the same owner and returns its host.
func (f *workflowFixture) otherCommunity() string {
	return f.c.CreateCommunity(f, uuid.New().String()+".example", user(f.T, "owner"))
}

func testWorkflowConfinement(f *workflowFixture) {
	secret := f.accepted(f.save(f.owner, gatedWorkflow("any", "approved")))["webhook_secret"]
	run, _ := f.startGated(f.owner, "any")
	probe := func(host, name, id, secret string) []string {
		url, key, path := f.c.Gateway(0), user(f.T, name), "/workflows/"+id+"/runs"
		return []string{
			f.send(e2e.DialHost(f, url, host, key), nostr.KindTriggerWorkflow, id).Message,
			fmt.Sprint(f.hook(host, id, secret, "", "")),
			fmt.Sprint(e2e.Get(f, url, host, key, "/workflows/"+id)),
			fmt.Sprint(e2e.Post(f, url, host, key, "/workflows/"+id+"/disable", "")),
			fmt.Sprint(e2e.Get(f, url, host, key, path)),
			fmt.Sprint(e2e.Get(f, url, host, key, path+"/"+run)),
			fmt.Sprint(e2e.Get(f, url, host, key, path+"/"+run+"/approvals")),
			fmt.Sprint(e2e.Post(f, url, host, key, path+"/"+run+"/cancel", "")),
		}
	}
	missing := probe("localhost", "owner", uuid.New().String(), secret)
	for _, response := range missing {
		require.Regexp(f, `^(404|invalid:).*not found`, response)
	}
	require.Equal(f, missing, probe("localhost", "outsider", f.workflow, "wrong"), "hidden")
	require.Equal(f, missing, probe(f.otherCommunity(), "owner", f.workflow, secret), "foreign")
	require.Empty(f, f.dial("outsider").Query(nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindWorkflow, nostr.KindWorkflowTriggered, nostr.KindTriggerWorkflow},
		Tags:  []nostr.TagCondition{{Name: 'd', Values: []string{f.workflow}}},
	}))
}

func testApprovalConfinement(f *workflowFixture) {
	_, ref := f.startGated(f.owner, "any")
	missing := f.send(f.owner, nostr.KindGrantApproval, strings.Repeat("1", 64))
	f.rejected("approval not found", missing)
	foreign := e2e.DialHost(f, f.c.Gateway(0), f.otherCommunity(), user(f.T, "owner"))
	require.Equal(f, missing, f.send(foreign, nostr.KindGrantApproval, ref))
	require.Equal(f, missing, f.send(f.dial("outsider"), nostr.KindGrantApproval, ref))
	f.accepted(f.send(f.owner, nostr.KindGrantApproval, ref))
}

// triggerWorkflow starts a gatedWorkflow as the author, in a channel that has the workflow's ID.
func (mx *accessMatrix) triggerWorkflow() scopedEvent {
	author, id := mx.clients["author"], uuid.New().String()
	channel := nostrtest.Channel(id)
	trigger := workflowCommand(author, nostr.KindTriggerWorkflow, id)
	for _, ev := range []*nostr.Event{
		author.Sign(nostrtest.Kind(nostr.KindCreateChannel), channel, nostrtest.Tag("name", "Workflow")),
		author.Sign(nostrtest.Kind(nostr.KindWorkflow), channel, nostrtest.Tag("d", id),
			nostrtest.Content(gatedWorkflow("any", "approved"))),
		trigger,
	} {
		require.True(mx, author.Publish(ev).OK)
	}
	return scopedEvent{Event: trigger}
}

// decide grants or denies a new approval as the author.
func (mx *accessMatrix) decide(kind nostr.Kind) scopedEvent {
	author, requests := mx.clients["author"], inChannel(mx.triggerWorkflow().DTag())
	requests.Kinds = []nostr.Kind{nostr.KindApprovalRequested}
	found := author.QueryUntil(func(found []*nostr.Event) bool { return len(found) > 0 }, requests)
	decision := workflowCommand(author, kind, found[0].DTag())
	require.True(mx, author.Publish(decision).OK)
	return scopedEvent{Event: decision}
}
