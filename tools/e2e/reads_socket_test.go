package e2e_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func testReadOnSocket(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	f := newReadFixture(t, c)
	device := f.socket.Subscribe(sdk.Tagged('p', []string{f.sam.PubKey().String()}, nostr.KindReadPositions))
	read := f.say()
	unread := f.say()

	url := "ws" + strings.TrimPrefix(strings.TrimPrefix(c.Gateway(0), "http"), "ws")
	conn, err := client.Dial(t.Context(), client.Config{URL: url, Key: nostrtest.Key(user(t, "sam"))})
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.Authenticate(t.Context()))
	update, err := json.Marshal(api.ReadUpdate{Marks: []api.Mark{{Timeline: f.top, Message: read.ID}}, Client: "tab"})
	require.NoError(t, err)
	require.NoError(t, conn.Write(t.Context(), wire.AppendClientRead(nil, "mark", update)))
	response, err := conn.Expect(t.Context(), wire.LabelRead)
	require.NoError(t, err)
	require.Equal(t, "mark", response.SubID)

	f.requireUnread(f.unread(f.top, unread))
	require.JSONEq(t, string(update), device.Next().Content)
}
