package e2e_test

import (
	"crypto/rand"
	"encoding/json"
	"net/http"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// commentWord appears only in the scene's comment.
const commentWord = "quince"

func (s *scene) commentRoot() nostrtest.Option { return nostrtest.Tag("E", s.message.ID.String()) }

func commentRow(name, filter string) row {
	return row{
		name: name, covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool { return mentions(s.query(filter), s.comment.ID.String()) }),
	}
}

var commentRows = []row{
	commentRow("comments", `{"kinds":[1111]}`),
	commentRow("search comments", `{"search":"`+commentWord+`"}`),
	{
		name: "post a comment", covers: []string{"EVENT"}, needs: writeData,
		prepare: onSocket(func(s *socket) bool { return s.publish(nostr.KindComment, s.commentRoot()) }),
	},
}

const channelInvitesPath = "/api/channels/" + sceneChannel + "/invites"

var channelInviteRows = []row{
	{
		name: "list a channel's invites", covers: []string{"GET /api/channels/{channel}/invites"}, needs: manageChannel,
		try: func(h *holder) bool { return h.can(http.MethodGet, channelInvitesPath, "") },
	},
	{
		name: "revoke a channel's invite", covers: []string{"DELETE /api/channels/{channel}/invites/{id}"},
		needs: manageChannel | sameCommunity,
		try: func(h *holder) bool {
			// A removal ends earlier invites, so this one is made after the loss of access.
			var response string
			for _, name := range []string{"owner", "person"} { // the person may have recreated the channel
				manager := h.newHolder(person, h.host, client.Config{Key: nostrtest.Key(h.key(name))})
				if manager.dial().publish(nostr.KindCreateInvite, h.inChannel(), nostrtest.Tag("code", rand.Text())) {
					response, _ = manager.call(http.MethodGet, channelInvitesPath, "")
					break
				}
			}
			if response == "" { // the channel is deleted
				return false
			}
			var list api.ChannelInviteList
			require.NoError(h, json.Unmarshal([]byte(response), &list))
			require.NotEmpty(h, list.Invites, response)
			return h.can(http.MethodDelete, channelInvitesPath+"/"+list.Invites[0].ID, "")
		},
	},
}
