package e2e_test

import (
	"crypto/rand"
	"encoding/json"
	"net/http"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// turnScopes are the scopes of a turn's credential.
var turnScopes = []string{
	api.ScopeMessagesRead, api.ScopeMessagesWrite, api.ScopeFilesRead, api.ScopeFilesWrite,
	api.ScopeReposRead, api.ScopeReposWrite,
}

// startTurn has the person prompt a hosted agent of theirs in the scene's channel, and returns the holder of
// the turn's credential.
func (s *scene) startTurn() *holder {
	h := hosting{s.T, s.c, s.home}
	owner := h.person(s.key("person"))
	s.turn = h.ask(owner, h.create(owner, api.AgentSettings{Name: "Helper"}, sceneChannel), sceneChannel)
	s.turn.step(readPassword)
	return s.newHolder(turnToken, s.target, client.Config{Key: nostrtest.Key(s.key("person")), Token: s.turn.Token})
}

var hostedAgentRows = []row{
	routeRow("GET /api/agents", "", "", enter, ""),
	{
		name: "manage a hosted agent", needs: post | roam | subscribe,
		covers: []string{
			"POST /api/agents", "PUT /api/agents/{agent}", "POST /api/agents/{agent}/token", "DELETE /api/agents/{agent}",
		},
		try: func(h *holder) bool {
			var created api.Agent
			response, ok := h.call(http.MethodPost, "/api/agents", `{"name":"matrix"}`)
			if !ok {
				return false
			}
			require.NoError(h, json.Unmarshal([]byte(response), &created))
			path := "/api/agents/" + created.PubKey.String()
			return h.can(http.MethodPut, path, `{"name":"renamed"}`) && h.can(http.MethodPost, path+"/token", "") &&
				h.can(http.MethodDelete, path, "")
		},
	},
	routeRow("POST /api/turns", "", "{}", own, ""),
	{
		name: "list turns", covers: []string{"GET /api/channels/{channel}/turns"}, needs: readChannel,
		try: func(h *holder) bool { return h.can(http.MethodGet, "/api/channels/"+sceneChannel+"/turns", "") },
	},
	{
		// The person is the asker, unlike their agent. A request to vanish deletes the turn with their tokens.
		name: "read a turn's output", covers: []string{"GET /api/turns/{turn}/output"}, afterPrompt: true,
		needs: readData | subscribe | ownTokens,
		try:   func(h *holder) bool { return h.can(http.MethodGet, "/api/turns/"+h.turn.ID+"/output", "") },
	},
	{
		name: "push a thread's branch", covers: []string{"POST /git/{owner}/{repo}/git-receive-pack"},
		needs: writeData | contribute, scope: api.ScopeReposWrite, limitable: true, tokenOnly: true,
		try: func(h *holder) bool {
			if h.kind == turnToken {
				return h.push(h.turn.Branch)
			}
			return h.push("agent/" + rand.Text())
		},
	},
}
