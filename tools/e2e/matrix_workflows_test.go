package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// runRow reads a route about the scene's workflow run.
func runRow(name, path string) row {
	return row{
		name: name, covers: []string{"GET " + path}, needs: readData, scope: api.ScopeWorkflowsRead,
		try: func(h *holder) bool {
			return h.can(http.MethodGet, strings.NewReplacer("{id}", h.workflow, "{run}", h.run).Replace(path), "")
		},
	}
}

// saveWorkflow reports whether the holder can save a workflow in the scene's channel.
func (s *socket) saveWorkflow(id string) bool {
	return s.publish(nostr.KindWorkflow, s.inChannel(), nostrtest.Tag("d", id),
		nostrtest.Content(idleWorkflow))
}

const idleWorkflow = "name: Wait\ntrigger: {on: manual}\nsteps: [{id: a, action: delay, duration: 1h}]"

// switchRow disables or enables a workflow of the channel's owner.
func switchRow(action string) row {
	return row{
		name: action + " a workflow", covers: []string{"POST /workflows/{id}/" + action}, needs: writeData | manageChannel,
		prepare: func(h *holder) func() bool {
			id := uuid.New().String()
			h.command(h.owner, nostr.KindWorkflow, h.inChannel(), nostrtest.Tag("d", id), nostrtest.Content(idleWorkflow))
			return func() bool { return h.can(http.MethodPost, "/workflows/"+id+"/"+action, "") }
		},
	}
}

// secretRow changes a secret that the holder set on an own workflow.
func secretRow(name, method string, needs rights) row {
	prepare := func(h *holder) func() bool {
		id := uuid.New().String()
		h.dial().saveWorkflow(id)
		path := "/workflows/" + id + "/secrets/KEY"
		body := `{"origin":"https://ci.example","value":"secret"}`
		h.call(http.MethodPut, path, body)
		if method == http.MethodDelete {
			body = ""
		}
		return func() bool { return h.can(method, path, body) }
	}
	route := method + " /workflows/{id}/secrets/{name}"
	return row{name: name, covers: []string{route}, needs: needs | ownWorkflows, prepare: prepare}
}

var workflowRows = []row{
	runRow("list runs", "/workflows/{id}/runs"),
	runRow("read a run", "/workflows/{id}/runs/{run}"),
	runRow("list approvals", "/workflows/{id}/runs/{run}/approvals"),
	{
		name: "list commands", covers: []string{"GET /api/commands"}, widens: "channel", needs: readData,
		scope: api.ScopeWorkflowsRead,
		prepare: func(h *holder) func() bool {
			name := "c" + uuid.New().String()[:8]
			h.command(h.owner, nostr.KindWorkflow, h.inChannel(), nostrtest.Tag("d", uuid.New().String()),
				nostrtest.Content(strings.Replace(idleWorkflow, "manual", "command, command: "+name, 1)))
			return func() bool { return h.sees(name, http.MethodGet, "/api/commands?channel="+sceneChannel, "") }
		},
	},
	routeRow("POST /workflows/validate", "", gatedWorkflow("any", "approved"), enter, ""),
	{
		name: "save a workflow", covers: []string{"EVENT"}, needs: post | writeChannel,
		prepare: onSocket(func(s *socket) bool { return s.saveWorkflow(uuid.New().String()) }),
	},
	{
		name: "run an own workflow", covers: []string{"EVENT"}, needs: post | writeChannel | ownWorkflows,
		prepare: func(h *holder) func() bool {
			s := h.dial()
			id := uuid.New().String()
			s.saveWorkflow(id)
			return func() bool { return s.publish(nostr.KindTriggerWorkflow, nostrtest.Tag("d", id)) }
		},
	},
	{
		name: "read a workflow's state", covers: []string{"GET /workflows/{id}"}, needs: readData,
		try: func(h *holder) bool { return h.can(http.MethodGet, "/workflows/"+h.workflow, "") },
	},
	{
		name: "list workflows' statuses", covers: []string{"GET /api/workflow-statuses"}, widens: "id", needs: readData,
		try: func(h *holder) bool {
			return h.sees(h.workflow, http.MethodGet, "/api/workflow-statuses?id="+h.workflow, "")
		},
	},
	switchRow("disable"),
	switchRow("enable"),
	secretRow("set a secret", http.MethodPut, post|manageChannel),
	secretRow("delete a secret", http.MethodDelete, readChannel),
	{
		name: "approve", covers: []string{"EVENT"}, needs: writeData | contribute,
		prepare: func(h *holder) func() bool {
			s := h.dial()
			approval := nostrtest.Tag("d", s.awaitApproval(s.startRun()))
			return func() bool { return s.publish(nostr.KindGrantApproval, approval) }
		},
	},
	{
		name: "cancel a run", covers: []string{"POST /workflows/{id}/runs/{run}/cancel"},
		needs: writeData | manageChannel,
		prepare: func(h *holder) func() bool {
			path := fmt.Sprintf("/workflows/%s/runs/%s/cancel", h.workflow, h.startRun())
			return func() bool { return h.can(http.MethodPost, path, "") }
		},
	},
}
