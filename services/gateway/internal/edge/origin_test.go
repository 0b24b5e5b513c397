package edge_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
)

func TestValidOrigin(t *testing.T) {
	for _, text := range []string{"*", "https://app.example", "http://localhost:1420", "chrome-extension://abc"} {
		require.True(t, edge.ValidOrigin(text), text)
	}
	for _, text := range []string{"", "null", "app.example", "https://app.example/", "https://me@app.example", "%"} {
		require.False(t, edge.ValidOrigin(text), text)
	}
}
