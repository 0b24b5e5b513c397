package e2e_test

import (
	"crypto/rand"
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"
)

func newGroupRequest() (handle, body string) {
	handle = strings.ToLower(rand.Text())
	return handle, `{"handle":"` + handle + `"}`
}

// createGroup has the owner of the holder's target community create an empty group.
func (h *holder) createGroup() (handle string) {
	handle, body := newGroupRequest()
	require.True(h, h.targetOwner().can(http.MethodPost, "/api/groups", body), h.lastResponse)
	return handle
}

// groupRow calls a route for a new group and the scene's channel.
func groupRow(route, body string, needs rights) row {
	method, path, _ := strings.Cut(route, " ")
	return row{
		name: route, covers: []string{route}, needs: needs,
		prepare: func(h *holder) func() bool {
			handle := "none" // the gateway refuses tokens before the handle matters
			if !h.kind.isToken() {
				handle = h.createGroup()
			}
			filled := strings.NewReplacer("{handle}", handle, "{channel}", sceneChannel).Replace(path)
			return func() bool { return h.can(method, filled, body) }
		},
	}
}

var groupRows = []row{
	{
		name: "list other people's groups", covers: []string{"GET /api/groups"}, needs: roam,
		prepare: func(h *holder) func() bool {
			handle := h.createGroup()
			return func() bool { return h.sees(handle, http.MethodGet, "/api/groups", "") }
		},
	},
	{
		name: "create a group", covers: []string{"POST /api/groups"}, needs: moderate,
		try: func(h *holder) bool {
			_, body := newGroupRequest()
			return h.can(http.MethodPost, "/api/groups", body)
		},
	},
	groupRow("GET /api/groups/{handle}", "", roam),
	groupRow("POST /api/groups/{handle}", `{"name":"Renamed"}`, moderate),
	groupRow("DELETE /api/groups/{handle}", "", moderate),
	groupRow("PUT /api/groups/{handle}/channels/{channel}", "", post|roam|manageChannel),
	groupRow("DELETE /api/groups/{handle}/channels/{channel}", "", post|roam|manageChannel),
}
