package e2e_test

import (
	"net/http"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
)

// toolRow looks for the scene's word in the result of an MCP tool that takes the scene's channel.
func toolRow(tool string) row {
	return row{
		name: "MCP " + tool, covers: []string{"POST /mcp"}, needs: readData,
		scope: api.ScopeMessagesRead, limitable: true, tokenOnly: true,
		try: func(h *holder) bool {
			header := http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
			response, _ := h.send(http.MethodPost, "/mcp", header, `{"jsonrpc":"2.0","id":1,"method":"tools/call",`+
				`"params":{"name":"`+tool+`","arguments":{"channel":"`+sceneChannel+`"}}}`)
			return strings.Contains(response, sceneWord)
		},
	}
}

var assistantRows = []row{toolRow("get_channel")}
