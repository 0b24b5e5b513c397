package gateway_test

import (
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/gateway/mcpserver"
)

func TestTools_HavePortableInputSchemas(t *testing.T) {
	serverSide, clientSide := mcp.NewInMemoryTransports()
	turn := &api.Grant{Scopes: []string{ // only a turn is offered every tool
		api.ScopeTurn, api.ScopeMessagesRead, api.ScopeMessagesWrite, api.ScopeFilesRead, api.ScopeFilesWrite,
	}}
	ctx := mcpserver.WithCredential(t.Context(), nil, mcpserver.Rights{Grant: turn})
	_, err := mcpserver.New(mcpserver.Options{}).Connect(ctx, serverSide, nil)
	require.NoError(t, err)
	session, err := mcp.NewClient(&mcp.Implementation{Name: "host"}, nil).Connect(t.Context(), clientSide, nil)
	require.NoError(t, err)
	defer session.Close()
	for tool, err := range session.Tools(t.Context(), nil) {
		require.NoError(t, err)
		t.Run(tool.Name, func(t *testing.T) { requirePortable(t, tool.InputSchema) })
	}
}

// requirePortable checks a schema against the subset of JSON Schema that strict hosts accept.
func requirePortable(t *testing.T, value any) {
	t.Helper()
	schema := value.(map[string]any)
	require.IsType(t, "", schema["type"], "a schema needs exactly one type")
	for keyword := range schema {
		require.Contains(t, []string{
			"type", "description", "properties", "additionalProperties", "required", "items", "pattern", "minimum",
			"maximum", "default",
		}, keyword)
	}
	switch schema["type"] {
	case "array":
		requirePortable(t, schema["items"])
	case "object":
		require.Contains(t, schema, "properties")
		for _, property := range schema["properties"].(map[string]any) {
			requirePortable(t, property)
		}
	}
}
