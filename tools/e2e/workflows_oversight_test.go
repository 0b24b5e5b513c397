package e2e_test

import (
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// An admin of the community controls a member's workflow as soon as they can see its channel.
func testWorkflowCommunityAdmin(f *workflowFixture) {
	id := uuid.MustParse(f.workflow)
	f.c.SetRole(f.T, "localhost", user(f.T, "moderator"), "admin")
	moderator := f.api("moderator")
	run, _ := f.startGated(f.member, "any")
	_, err := api.DisableWorkflow.Call(f.Context(), moderator, api.WorkflowRef{ID: id})
	require.ErrorIs(f, err, sdk.ErrNotFound)

	f.mustPublish(f.owner, nostr.KindEditMetadata, nostrtest.Tag("public"))
	_, err = api.DisableWorkflow.Call(f.Context(), f.api("outsider"), api.WorkflowRef{ID: id})
	require.ErrorIs(f, err, sdk.ErrDenied)
	_, err = api.CancelRun.Call(f.Context(), moderator, api.RunRef{Workflow: id, Run: uuid.MustParse(run)})
	require.NoError(f, err)
	state, err := api.DisableWorkflow.Call(f.Context(), moderator, api.WorkflowRef{ID: id})
	require.NoError(f, err)
	require.True(f, state.Suspended)
	require.NoError(f, moderator.DeleteWorkflow(f.Context(), id))
}

func testSelfApproval(f *workflowFixture) {
	f.accepted(f.save(f.owner, `
name: Deploy
trigger: {on: message_posted}
steps: [{id: gate, action: request_approval, from: any, prevent_self_approval: true, message: Go}]`))
	member := nostrtest.PubKey(user(f.T, "member")).String()
	f.mustPublish(f.member, nostr.KindChat, nostrtest.Content("deploy"))
	request := f.await(nostr.KindApprovalRequested)
	require.NotContains(f, request.Tags, nostr.Tag{"p", member}, "the author must not be asked")
	run, _ := request.Tags.First("run")
	var list api.ApprovalList
	f.get("/"+run+"/approvals", &list)
	require.Equal(f, []string{member}, list.Approvals[0].Excluded)
	f.rejected("someone else must approve", f.send(f.member, nostr.KindGrantApproval, request.DTag()))
	f.accepted(f.send(f.owner, nostr.KindGrantApproval, request.DTag()))

	// Having an own workflow post the message does not hide who asked.
	f.workflow = uuid.New().String()
	f.accepted(f.save(f.member, "name: Proxy\ntrigger: {on: manual}\nsteps: [{id: a, action: send_message, text: go}]"))
	f.accepted(f.send(f.member, nostr.KindTriggerWorkflow, f.workflow))
	ref := f.await(nostr.KindApprovalRequested).DTag()
	f.rejected("someone else must approve", f.send(f.member, nostr.KindGrantApproval, ref))
	require.Equal(f, "denied", f.accepted(f.send(f.member, nostr.KindDenyApproval, ref))["status"])
}
