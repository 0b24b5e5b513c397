package gateway_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

const readFrame = `["READ","r",{"marks":[{"channel":"lobby"}]}]`

func TestRead_SaysWhyItRefuses(t *testing.T) {
	t.Parallel()
	alice := []string{"alice"}
	for refusal, tt := range map[string]struct {
		users []string
		frame string
	}{
		"auth-required: not authenticated": {nil, readFrame},
		"only one key":                     {[]string{"alice", "bob"}, readFrame},
		"must be in a JSON object":         {alice, `["READ","r",[]]`},
		"READ is too short":                {alice, `["READ","r"]`},
		"unknown field":                    {alice, `["READ","r",{"mark":[]}]`},
		"marks must have 1 to":             {alice, `["READ","r",{"marks":[]}]`},
		"too large":                        {alice, `["READ","r",{` + strings.Repeat(" ", api.MarkRead.Route.MaxBody) + `}]`},
	} {
		t.Run(refusal, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := gatewaytest.New(t).Login(gatewaytest.OpenHost, tt.users...)
				c.Send(tt.frame)
				closed := c.Expect(wire.LabelClosed)
				require.Equal(t, "r", closed.SubID)
				require.Contains(t, closed.Message, refusal)
			})
		})
	}
}

func TestRead_CountsAsARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gatewaytest.New(t, gatewaytest.WithConfig(oneAtATime)).Login(gatewaytest.OpenHost, "alice")
		c.Send(readFrame)
		require.Equal(t, "r", c.Expect(wire.LabelRead).SubID)
		c.Send(readFrame)
		require.Contains(t, c.Expect(wire.LabelClosed).Message, "rate-limited:")
	})
}
