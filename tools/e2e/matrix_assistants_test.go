package e2e_test

import (
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
)

var olderPage = regexp.MustCompile(`\[older: before=(\w+)`)

// toolRow looks for the scene's message in the result of an MCP tool. It looks for the short ID,
// because other rows post the scene's word in a recreated channel.
func toolRow(tool string, arguments func(h *holder) string) row {
	return row{
		name: "MCP " + tool, covers: []string{"POST /mcp"}, needs: readData,
		scope: api.ScopeMessagesRead, limitable: true, tokenOnly: true,
		try: func(h *holder) bool {
			header := http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
			call := func(more string) string {
				response, _ := h.send(http.MethodPost, "/mcp", header, `{"jsonrpc":"2.0","id":1,"method":"tools/call",`+
					`"params":{"name":"`+tool+`","arguments":{`+arguments(h)+more+`}}}`)
				return response
			}
			response := call("")
			if older := olderPage.FindStringSubmatch(response); older != nil { // the other rows can fill a page
				response += call(`,"before":"` + older[1] + `"`)
			}
			return strings.Contains(response, h.message.ID.String()[:8]+" ") && strings.Contains(response, sceneWord)
		},
	}
}

// matrixAuthorization is a valid authorization request, as JSON.
var matrixAuthorization = `"request":"` + oauthClient{id: base64.RawURLEncoding.EncodeToString(
	[]byte(`{"client_name":"matrix","redirect_uris":["` + assistantCallback + `"]}`),
)}.request().Encode() + `"`

var assistantRows = []row{
	toolRow("read_channel", func(*holder) string { return `"channel":"` + sceneChannel + `","limit":50` }),
	toolRow("read_thread", func(h *holder) string { return `"message_id":"` + h.message.ID.String() + `"` }),
	{
		name: "post without a signature", covers: []string{"POST /api/messages"}, needs: post | writeChannel,
		scope: api.ScopeMessagesWrite, limitable: true, notInTurn: true, tokenOnly: true, widens: "channel",
		try: func(h *holder) bool {
			return h.can(http.MethodPost, "/api/messages", `{"channel":"id:`+sceneChannel+`","text":"`+rand.Text()+`"}`)
		},
	},
	{
		name: "publish a draft", covers: []string{"POST /events"}, needs: post | writeChannel,
		scope: api.ScopeMessagesWrite, limitable: true, notInTurn: true, tokenOnly: true,
		try: func(h *holder) bool {
			return h.can(http.MethodPost, "/events", `{"kind":9,"tags":[["h","`+sceneChannel+`"]],"content":"draft"}`)
		},
	},
	routeRow("POST /api/consents/check", "", `{`+matrixAuthorization+`}`, enter, ""),
	routeRow("POST /api/consents", "", `{`+matrixAuthorization+`,"scopes":["messages:read"]}`, enter, ""),
}
