package e2e_test

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// addDevice returns an ID that no device has if the holder is refused.
func (h *holder) addDevice(d *device) (id string) {
	request, err := json.Marshal(d.subscription)
	require.NoError(h, err)
	response, ok := h.call(http.MethodPost, "/api/notifications/devices", string(request))
	if !ok {
		return "00"
	}
	var account api.NotificationAccount
	require.NoError(h, json.Unmarshal([]byte(response), &account))
	return account.Devices[len(account.Devices)-1].ID
}

// reachesRow calls a route that this cluster's workflow service refuses, and succeeds if it got there.
func reachesRow(method, path, body, refusal string, needs rights) row {
	return row{
		name: method + " " + path, covers: []string{method + " " + path}, needs: needs,
		try: func(h *holder) bool { return h.sees(refusal, method, path, body) },
	}
}

// A timeout does not keep a user from managing their own notifications.
var notificationRows = []row{
	routeRow("GET /api/notifications", "", "", 0, ""),
	routeRow("POST /api/notifications/preferences", "", `{"paused_until":0}`, 0, ""),
	routeRow("DELETE /api/notifications/email", "", "", 0, ""),
	reachesRow(http.MethodPut, "/api/notifications/email", `{"address":"a@example.com"}`,
		"does not send email", subscribe),
	reachesRow(http.MethodPost, "/api/notifications/email/verify", `{"code":"1"}`, "ask for a new one", 0),
	routeRow("POST /api/notifications/activity", "", `{"active":false}`, 0, ""),
	{
		name: "add and remove a device", needs: subscribe,
		covers: []string{"POST /api/notifications/devices", "DELETE /api/notifications/devices/{id}"},
		try: func(h *holder) bool {
			return h.can(http.MethodDelete, "/api/notifications/devices/"+h.addDevice(newDevice(h.T)), "")
		},
	},
	{
		name: "receive a push notification", needs: subscribe | readChannel | sameCommunity,
		covers: []string{"POST /api/notifications/devices"},
		prepare: func(h *holder) func() bool {
			d := newDevice(h.T)
			if h.addDevice(d) == "00" && h.kind.isToken() {
				return func() bool { return false }
			}
			return func() bool {
				if h.deleted { // nobody can post
					return false
				}
				key := h.cfg.Key.PubKey()
				message := h.say(nostrtest.Tag("p", key.String()))
				h.c.Settle(h, h.host)
				return slices.Contains(d.tags(), message.ID.String())
			}
		},
	},
}
