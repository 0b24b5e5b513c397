package e2e_test

import (
	"encoding/json"
	"net/http"

	"github.com/stretchr/testify/require"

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

// status returns the status in a page of the scene's channel, which is empty if the page is refused.
func (h *holder) status() api.ChannelStatus {
	response, _ := h.call(http.MethodPost, "/api/history", `{"channel":"`+sceneChannel+`","limit":1}`)
	page := api.HistoryPage{Channel: &api.ChannelStatus{}}
	require.NoError(h, json.Unmarshal([]byte(response), &page))
	return *page.Channel
}

// statusRows cover the fields of api.ChannelStatus. The scene's channel is no conversation, so testChannelStatus
// covers the standing of participants.
var statusRows = []row{
	{
		name: "members, own role and turns in a page", covers: []string{"POST /api/history"}, needs: readChannel,
		scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool {
			status := h.status()
			response, _ := h.call(http.MethodGet, "/api/channels?id="+sceneChannel, "")
			var directory api.ChannelPage
			require.NoError(h, json.Unmarshal([]byte(response), &directory))
			listed := append(directory.Channels, api.Channel{})[0]
			require.Equal(h, []any{listed.Role, listed.StandsIn, listed.MemberCount, listed.HasGuests},
				[]any{status.Role, status.StandsIn, status.MemberCount, status.HasGuests})
			require.Equal(h, h.sees(`"prompt"`, http.MethodGet, "/api/channels/"+sceneChannel+"/turns", ""), status.HasTurns)
			return status.MemberCount > 0
		},
	},
	{
		name: "huddle in a page", covers: []string{"POST /api/history"}, needs: readData,
		try: func(h *holder) bool { return len(h.status().Huddles) > 0 },
	},
}
