package e2e_test

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// mustPost makes a request that must succeed, and decodes the response.
func (h *holder) mustPost(path, body string, result any) {
	response, ok := h.call(http.MethodPost, path, body)
	require.True(h, ok, response)
	require.NoError(h, json.Unmarshal([]byte(response), result))
}

// newBot returns the key of a new bot of the holder's community.
func (h *holder) newBot() string {
	var bot api.Bot
	h.mustPost("/api/bots", `{"name":"`+rand.Text()+`"}`, &bot)
	return bot.PubKey.String()
}

// sharedWebhook returns the path of one webhook for all holders, because a channel can have only a few.
func (h *holder) sharedWebhook() string {
	owner := h.sceneOwner()
	var list api.WebhookList
	response, _ := owner.call(http.MethodGet, "/api/webhooks?channel="+sceneChannel, "")
	require.NoError(h, json.Unmarshal([]byte(response), &list))
	for _, webhook := range list.Webhooks {
		if webhook.Name == "Shared" {
			return "/api/webhooks/" + webhook.ID.String()
		}
	}
	var created api.Webhook
	owner.mustPost("/api/webhooks", `{"channel":"`+sceneChannel+`","name":"Shared"}`, &created)
	return "/api/webhooks/" + created.ID.String()
}

// botRow manages a bot that the owner has created, and given a token.
func botRow(method, suffix, body string) row {
	route := method + " /api/bots/{bot}" + suffix
	return row{name: route, covers: []string{route}, needs: moderate, prepare: func(h *holder) func() bool {
		owner := h.targetOwner()
		path := "/api/bots/" + owner.newBot()
		if suffix == "/tokens/{id}" {
			var token api.BotToken
			owner.mustPost(path+"/tokens", `{"name":"matrix"}`, &token)
			path += "/tokens/" + token.ID
		} else {
			path += suffix
		}
		return func() bool { return h.can(method, path, body) }
	}}
}

var botRows = []row{
	{
		name: "create a bot", covers: []string{"POST /api/bots"}, needs: moderate,
		try: func(h *holder) bool { return h.can(http.MethodPost, "/api/bots", `{"name":"`+rand.Text()+`"}`) },
	},
	{
		name: "list bots", covers: []string{"GET /api/bots"}, needs: roam,
		prepare: func(h *holder) func() bool {
			bot := h.targetOwner().newBot()
			return func() bool { return h.sees(bot, http.MethodGet, "/api/bots", "") }
		},
	},
	{
		name: "list bots' tokens", covers: []string{"GET /api/bots"}, needs: moderate,
		prepare: func(h *holder) func() bool {
			var token api.BotToken
			owner := h.targetOwner()
			owner.mustPost("/api/bots/"+owner.newBot()+"/tokens", `{"name":"matrix"}`, &token)
			return func() bool { return h.sees(token.ID, http.MethodGet, "/api/bots", "") }
		},
	},
	botRow(http.MethodDelete, "", ""),
	botRow(http.MethodPost, "/tokens", `{"name":"matrix"}`),
	botRow(http.MethodPut, "/tokens/{id}", ""),
	{
		// A guest of the community cannot add the bot to the channel.
		name: "move a webhook to a bot", covers: []string{"PUT /api/webhooks/{id}/bot"},
		needs: roam | writeData | manageChannel,
		prepare: func(h *holder) func() bool {
			path := h.sharedWebhook() + "/bot"
			body := `{"bot":"` + h.sceneOwner().newBot() + `"}`
			return func() bool { return h.can(http.MethodPut, path, body) }
		},
	},
	{
		name: "rotate a webhook's secret", covers: []string{"POST /api/webhooks/{id}/secret"},
		needs: writeData | manageChannel,
		prepare: func(h *holder) func() bool {
			path := h.sharedWebhook() + "/secret"
			return func() bool { return h.can(http.MethodPost, path, "") }
		},
	},
	{
		name: "move a workflow to a bot", covers: []string{"PUT /workflows/{id}/bot"},
		needs: roam | writeData | manageChannel,
		prepare: func(h *holder) func() bool {
			id := uuid.New().String()
			h.command(h.owner, nostr.KindWorkflow, h.inChannel(), nostrtest.Tag("d", id), nostrtest.Content(idleWorkflow))
			body := `{"bot":"` + h.sceneOwner().newBot() + `"}`
			return func() bool { return h.can(http.MethodPut, "/workflows/"+id+"/bot", body) }
		},
	},
}

// triesBots is one of oldSessionSteps.
func triesBots(x *oldTheft) {
	var bot api.Bot
	var token api.BotToken
	x.refused(x.request(http.MethodPost, "/api/bots", api.BotRequest{Name: "Deploy"}, &bot))
	path := "/api/bots/" + bot.PubKey.String()
	x.refused(x.request(http.MethodPost, path+"/tokens", api.BotTokenRequest{Name: "ci"}, &token))
	x.refused(x.request(http.MethodPut, path+"/tokens/"+token.ID, nil))

	// A role in the channel is not enough either.
	x.command(x.owner, nostr.KindPutUser, x.inChannel(), nostrtest.Tag("p", x.old.PubKey().String(), "admin"))
	webhook := "/api/webhooks/" + x.sceneOwner().createWebhook().ID.String()
	x.refused(x.request(http.MethodPut, webhook+"/bot", api.WebhookMove{Bot: bot.PubKey}))
	x.refused(x.request(http.MethodPost, webhook+"/secret", nil))
	id := uuid.New().String()
	x.command(x.owner, nostr.KindWorkflow, x.inChannel(), nostrtest.Tag("d", id), nostrtest.Content(idleWorkflow))
	x.refused(x.request(http.MethodPut, "/workflows/"+id+"/bot", api.WorkflowMove{Bot: bot.PubKey}))
	x.command(x.owner, nostr.KindPutUser, x.inChannel(), nostrtest.Tag("p", x.old.PubKey().String(), "member"))
	x.refused(x.request(http.MethodDelete, path, nil))
}
