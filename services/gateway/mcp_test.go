package gateway_test

import (
	"testing"
	"testing/synctest"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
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

func TestBridge_OffersNoWritesIfReadOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		cfg := sdk.Config{
			URL: "http://" + gatewaytest.OpenHost, Transport: gw.HTTPClient().Transport,
			Token: issue(gw, "laptop", nil, api.ScopeMessagesRead, api.ScopeMessagesWrite),
		}
		requireReadOnlyMode(t, func(local mcp.Transport, readOnly bool) error {
			return mcpserver.Bridge(t.Context(), cfg, local, readOnly)
		})
	})
}

func TestTools_IncludeNoWritesIfReadOnly(t *testing.T) {
	ctx := mcpserver.WithCredential(t.Context(), nil, mcpserver.Rights{})
	requireReadOnlyMode(t, func(local mcp.Transport, readOnly bool) error {
		return mcpserver.New(mcpserver.Options{ReadOnly: readOnly}).Run(ctx, local)
	})
}

func requireReadOnlyMode(t *testing.T, serve func(local mcp.Transport, readOnly bool) error) {
	t.Helper()
	for _, readOnly := range []bool{false, true} {
		serverSide, clientSide := mcp.NewInMemoryTransports()
		done := make(chan error, 1)
		go func() { done <- serve(serverSide, readOnly) }()
		session, err := mcp.NewClient(&mcp.Implementation{Name: "host"}, nil).Connect(t.Context(), clientSide, nil)
		require.NoError(t, err)
		offered := map[string]bool{}
		for tool, err := range session.Tools(t.Context(), nil) {
			require.NoError(t, err)
			offered[tool.Name] = true
		}
		require.NoError(t, session.Close())
		<-done
		require.True(t, offered["read_thread"])
		require.Equal(t, !readOnly, offered["send_message"])
	}
}
