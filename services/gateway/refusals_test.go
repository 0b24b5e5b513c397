package gateway_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestHTTP_SaysWhyItRefuses(t *testing.T) {
	t.Parallel()
	graph := `"_graph":["` + strings.Repeat("ab", 32) + `",1,"pp","out"]`
	for refusal, tt := range map[string]struct{ path, body string }{
		"takes a bearer token":              {"/mcp", `{}`},
		"limit must not be negative":        {"/search", `{"query":"bees","limit":-1}`},
		"_graph can be combined only with":  {"/query", `[{` + graph + `,"top_level":true}]`},
		"_graph must be the only filter":    {"/query", `[{` + graph + `},{"kinds":[1]}]`},
		"_graph cannot be used in a count":  {"/count", `[{` + graph + `}]`},
		"top_level requires exactly one #h": {"/query", `[{"top_level":true,"#h":["a","b"]}]`},
	} {
		t.Run(refusal, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, response := gatewaytest.New(t).Post("alice", tt.path, tt.body)
				require.Contains(t, response, refusal)
			})
		})
	}
}

func TestSocket_SaysWhyItRefuses(t *testing.T) {
	t.Parallel()
	for refusal, tt := range map[string]struct {
		users []string
		frame string
		label wire.Label
	}{
		"auth-required: not authenticated": {nil, `["NEG-OPEN","s",{"ids":[]},"61"]`, wire.LabelNegErr},
		"only NIP-01 filter fields":        {[]string{"alice"}, `["NEG-OPEN","s",{"search":"a"},"61"]`, wire.LabelNegErr},
		"must be a hexadecimal string":     {[]string{"alice"}, `["NEG-OPEN","s",{},1]`, wire.LabelNegErr},
		"closed: unknown subscription":     {[]string{"alice"}, `["NEG-MSG","s","61"]`, wire.LabelNegErr},
		"a search cannot have a cursor":    {[]string{"alice"}, `["REQ","s",{"cursor":"","search":"a"}]`, wire.LabelClosed},
	} {
		t.Run(refusal, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := gatewaytest.New(t).Login(gatewaytest.OpenHost, tt.users...)
				c.Send(tt.frame)
				require.Contains(t, c.Expect(tt.label).Message, refusal)
			})
		})
	}
}

func TestAuth_GivesANonMemberFiveMinutesToJoin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := gatewaytest.New(t).Login(gatewaytest.ClosedHost, "bob")
		elapse(5*time.Minute - time.Second)
		c.ExpectNoFrame()
		code, reason := c.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, "restricted: not a relay member", reason)
	})
}

func TestLogin_QueuesAnAnonymousReader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t, time.Minute)
		host := o.addCommunity(0)
		o.Search.WithLock(func() { o.Search.Hosts[host].Public = true })
		for _, c := range o.people(host, 100) {
			o.readOnce(c)
		}
		synctest.Wait()
		anonymous := o.Dial(host)
		o.readOnce(anonymous)
		code, reason := anonymous.WaitClosed()
		require.Equal(t, websocket.StatusTryAgainLater, code)
		require.Contains(t, reason, "error: overloaded; retry in")
	})
}
