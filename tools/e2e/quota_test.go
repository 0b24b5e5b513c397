package e2e_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestQuotas_HoldAcrossGateways(t *testing.T) {
	t.Parallel()
	c := e2e.New(t, e2e.Gateways(2))
	host := c.CreateCommunity(t, "limited.example", "alice")
	c.SetQuotas(t, host, map[string]int64{quota.Connections: 1})
	// await repeats op until its result contains want.
	await := func(want string, op func() string) {
		t.Helper()
		defer jobtest.Await(t)()
		for ctx := deadline(t); !strings.Contains(op(), want); {
			require.True(t, lifecycle.Sleep(ctx, 20*time.Millisecond), "no result contained %q", want)
		}
	}
	post := func(path, body string) string {
		_, response := e2e.Post(t, c.Gateway(1), host, "alice", path, body)
		return response
	}

	e2e.DialHost(t, c.Gateway(0), host, "non-member") // must not use the only slot
	alice := e2e.DialHost(t, c.Gateway(0), host, "alice")
	const exceeded = "rate-limited: quota exceeded; retry in "
	await(exceeded, func() string {
		second := e2e.ConnectHost(t, c.Gateway(1), host, "alice")
		defer second.Shutdown()
		return second.Authenticate("ws://" + host).Message
	})

	c.SetQuotas(t, host, map[string]int64{quota.EventRate: 1, quota.ReqRate: 1})
	await(exceeded, func() string { return alice.Publish(alice.Sign(unique())).Message })
	await("event-rate=1", func() string { return post("/events", string(nostrtest.Raw(alice.Sign(unique())))) })
	await("req-rate=1", func() string { return post("/count", `[{"kinds":[1]}]`) })
	e2e.Dial(t, c.Gateway(0), "alice").MustPublish(unique())

	c.SetQuotas(t, host, map[string]int64{quota.Connections: quota.Default, quota.HTTPRate: 1})
	await("http-rate=1", func() string {
		_, response := e2e.HTTP(t, http.MethodGet, c.Gateway(0), host, "/info", nil, "")
		return response
	})
	e2e.DialHost(t, c.Gateway(0), host, "alice")
}
