package e2e_test

import (
	"encoding/json"
	"net/http"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

const webhookRequest = `{"channel":"` + sceneChannel + `","name":"Alerts"}`

// createWebhook returns the zero value if the holder is refused.
func (h *holder) createWebhook() (created api.Webhook) {
	if response, ok := h.call(http.MethodPost, "/api/webhooks", webhookRequest); ok {
		require.NoError(h, json.Unmarshal([]byte(response), &created))
	}
	return created
}

var webhookRows = []row{
	routeRow("POST /api/webhooks", "", webhookRequest, post|manageChannel, "").with("channel"),
	routeRow("GET /api/webhooks", "?channel="+sceneChannel, "", manageChannel, "").with("channel"),
	routeRow("GET /api/webhooks", "", "", moderate, ""),
	{
		name: "revoke another admin's webhook", covers: []string{"DELETE /api/webhooks/{id}"},
		needs: writeData | manageChannel, orNeeds: post | moderate | sameChannel | ownWorkflows,
		prepare: func(h *holder) func() bool {
			created := h.newHolder(person, h.host, client.Config{Key: nostrtest.Key(h.key("owner"))}).createWebhook()
			require.NotEmpty(h, created.Secret, h.lastResponse)
			return func() bool { return h.can(http.MethodDelete, "/api/webhooks/"+created.ID.String(), "") }
		},
	},
	{
		name:   "post through an own webhook",
		covers: []string{"POST /webhooks/{id}", "POST /webhooks/{id}/{secret}", "POST /webhooks/{id}/hooks/{secret}"},
		needs:  post | manageChannel | ownWorkflows | ownWebhooks,
		prepare: func(h *holder) func() bool {
			created := h.createWebhook()
			path := "/webhooks/" + created.ID.String()
			return func() bool {
				bearer := http.Header{"Authorization": {"Bearer " + created.Secret}}
				sender := h.newHolder(person, h.target, client.Config{})
				_, inHeader := sender.send(http.MethodPost, path, bearer, `{"text":"a"}`)
				_, inPath := sender.send(http.MethodPost, path+"/"+created.Secret, http.Header{}, `{"text":"b"}`)
				_, asMattermost := sender.send(http.MethodPost, path+"/hooks/"+created.Secret, http.Header{}, `{"text":"c"}`)
				require.Equal(h, inHeader, inPath, h.lastResponse)
				require.Equal(h, inHeader, asMattermost, h.lastResponse)
				return inPath
			}
		},
	},
}
