package e2e_test

import (
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
)

var directoryRows = []row{
	{
		name: "channel directory", covers: []string{"GET /api/channels"}, needs: readData,
		scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool { return h.sees(sceneWord, http.MethodGet, "/api/channels", "") },
	},
	{
		name: "channel members", covers: []string{"GET /api/channels/{channel}/members"}, needs: readChannel,
		scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool { return h.can(http.MethodGet, "/api/channels/"+sceneChannel+"/members", "") },
	},
	{
		name: "member directory", covers: []string{"GET /api/members"}, needs: roam | sameCommunity,
		scope: api.ScopeMessagesRead,
		try:   func(h *holder) bool { return h.sees(h.note.PubKey.String(), http.MethodGet, "/api/members", "") },
	},
	{
		// Search's own tests check whom a guest finds.
		name: "find users", covers: []string{"GET /api/users"}, scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool { return h.can(http.MethodGet, "/api/users", "") },
	},
}
