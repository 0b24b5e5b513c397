package e2e_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// Each rate and quota must allow its configured amount, then reject and state the limit.
func TestLimits_RatesAndQuotasFollowSettings(t *testing.T) {
	t.Parallel()
	topologies := map[string]func(testing.TB, ...e2e.Option) *e2e.Cluster{"all-in-one": e2e.AllInOne, "split": e2e.New}
	for topology, start := range topologies {
		for _, n := range []int{2, 3} {
			t.Run(fmt.Sprint(topology, " ", n), func(t *testing.T) {
				t.Parallel()
				c := start(t, e2e.Configure(func(cfg *apiary.Config) {
					cfg.Gateway.EventRate, cfg.Gateway.EventBurst = n, 4*n
					cfg.Gateway.ReqRate, cfg.Gateway.ReqBurst = n, 4*n
					cfg.Gateway.AgentEventsPerMinute, cfg.Gateway.OwnerEventsPerMinute = n, 2*n
					cfg.Ingest.ChannelsPerMember, cfg.Ingest.ChannelsPerCommunity = n, 2*n
					cfg.Ingest.ConversationsPerMember, cfg.Ingest.ConversationsPerCommunity = n, 2*n
				}))
				for _, q := range quotaProbes(t, c, n) {
					accepted, rejection := -1, ""
					for rejection == "" && accepted < 100 {
						accepted++
						rejection = q.use(accepted)
					}
					require.GreaterOrEqual(t, accepted, q.allowed, "%s: %s", q.name, rejection)
					require.Regexp(t, fmt.Sprintf(`\b%d\b`, q.limit), rejection, q.name)
				}
			})
		}
	}
}

type quotaProbe struct {
	name    string
	limit   int // stated in the rejection
	allowed int // minimum number of accepted requests; rates refill during the test
	// use makes request number i. It returns the rejection, or "".
	use func(i int) string
}

// quotaProbes must be used in order: each per-user probe consumes half of the next, shared quota.
func quotaProbes(t *testing.T, c *e2e.Cluster, n int) []quotaProbe {
	t.Helper()
	url, p := c.Gateway(0), newLimitProbe(t, c)
	publish := func(client *e2e.Client, opts ...nostrtest.Option) string {
		if v := client.Publish(client.Sign(append(opts, unique())...)); !v.OK {
			return v.Message
		}
		return ""
	}
	asAgent := func(name string) string { return publish(e2e.DialAgent(t, url, "localhost", name, "bob")) }
	create := func(name string) string {
		return publish(e2e.Dial(t, url, name), nostrtest.Kind(nostr.KindCreateGroup))
	}
	open := func(name string, i int) string {
		return publish(e2e.Dial(t, url, name), nostrtest.Kind(nostr.KindOpenConversation), pTag(fmt.Sprint("peer", i)))
	}
	return []quotaProbe{
		{"event rate", n, 4 * n, func(int) string { return p.send(p.event()) }},
		{"request rate", n, 4 * n, func(int) string { return p.req("s", tagValues('t', 1)) }},
		{"agent events", n, n, func(int) string { return asAgent("bot") }},
		{"owner events", 2 * n, 1, func(i int) string { return asAgent(fmt.Sprint("bot", i)) }},
		{"channels per member", n, n, func(int) string { return create("carol") }},
		{"channels per community", 2 * n, n, func(i int) string { return create(fmt.Sprint("user", i)) }},
		{"conversations per member", n, n, func(i int) string { return open("carol", i) }},
		{"conversations per community", 2 * n, n, func(i int) string { return open(fmt.Sprint("user", i), i) }},
	}
}
