//go:build integration

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
	"github.com/apiary-relay/apiary/tools/internal/sim/fixture"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

const small = `
run_id = %q
population = {humans = 4, agents = 1, channels_per_member = 1}
human = {messages_per_hour = 0, history_limit = 0}
ramp = [{users = 0.5, hold_secs = 1}, {users = 1, hold_secs = 3}]
abort.max_p99_ms = 60000
abort.max_generator_lag_ms = 60000
[shape]
channels_per_community = 1
private_channels = true
[target]
ws_url = "wss://unused.example"
operator_url = "https://operator.example"
community_host_template = "{run}-{i}.example"
connect_addr = %q
connect_timeout_secs = 60
`

// program runs commands on one scenario.
type program struct {
	t         *testing.T
	file, key string
	settings  []string
}

func newProgram(t *testing.T, runID, addr string, settings ...string) *program {
	t.Helper()
	c := &program{t, filepath.Join(t.TempDir(), "s.toml"), filepath.Join(t.TempDir(), "key"), settings}
	require.NoError(t, os.WriteFile(c.file, fmt.Appendf(nil, small, runID, addr), 0o600))
	require.NoError(t, os.WriteFile(c.key, []byte(nostrtest.Key(e2e.OperatorKey).Hex()+"\n"), 0o600))
	return c
}

// expect requires an exit code and returns stdout followed by stderr.
func expect(ctx context.Context, t *testing.T, code int, args ...string) string {
	t.Helper()
	var out, log strings.Builder
	got := execute(ctx, args, streams{&out, &log})
	require.Equal(t, code, got, out.String()+log.String())
	return out.String() + log.String()
}

func (c *program) do(code int, command string, flags ...string) string {
	c.t.Helper()
	return expect(c.t.Context(), c.t, code, c.args(command, flags...)...)
}

func (c *program) args(command string, flags ...string) []string {
	args := []string{command, c.file}
	for _, setting := range c.settings {
		args = append(args, "--set", setting)
	}
	if command != "run" {
		args = append(args, "--operator-key", c.key)
	}
	return append(args, flags...)
}

func (c *program) teardown(code int) (requested int, removal fixture.Removal) {
	c.t.Helper()
	require.NoError(c.t, json.NewDecoder(strings.NewReader(c.do(code, "teardown"))).Decode(&removal))
	return removal.Requested["requested"] + removal.Requested["purging"] + removal.Requested["deleted"], removal
}

// query reads community 0 as its owner.
func (c *program) query(kind nostr.Kind) []sdk.Event {
	c.t.Helper()
	s, err := (&scenarioFlags{c.file, c.settings}).parse()
	require.NoError(c.t, err)
	owner := sdk.New(s.HTTP(0, s.Key(scenario.Owner, 0)))
	defer owner.Close()
	events, err := owner.Query(c.t.Context(), nostr.Filter{Kinds: []nostr.Kind{kind}})
	require.NoError(c.t, err)
	return events
}

// proxy forwards to a relay. Its hooks are optional.
type proxy struct {
	// status returns the status to reject an HTTP request with, or 0.
	status func(path string) int
	// frame passes a frame from the relay to the client by calling send.
	frame func(data []byte, send func([]byte))
}

func (p proxy) start(t *testing.T, relay string) (addr string) {
	t.Helper()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: relay})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.status != nil {
			if status := p.status(r.URL.Path); status != 0 {
				w.WriteHeader(status)
				return
			}
		}
		if p.frame == nil || r.Header.Get("Upgrade") == "" {
			forward.ServeHTTP(w, r)
			return
		}
		ctx := r.Context()
		//nolint:bodyclose // websocket.Dial closes the body
		upstream, _, err := websocket.Dial(ctx, "ws://"+relay, &websocket.DialOptions{Host: r.Host})
		if err != nil {
			return
		}
		if downstream, err := websocket.Accept(w, r, nil); err == nil {
			go pump(ctx, downstream, upstream, func(data []byte, send func([]byte)) { send(data) })
			pump(ctx, upstream, downstream, p.frame)
		}
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func pump(ctx context.Context, from, to *websocket.Conn, pass func([]byte, func([]byte))) {
	defer to.CloseNow()
	for {
		_, data, err := from.Read(ctx)
		if err != nil {
			return
		}
		pass(data, func(data []byte) { to.Write(ctx, websocket.MessageText, data) })
	}
}

func TestCommands_RejectMistakesBeforeConnecting(t *testing.T) {
	// With a canceled context, not even a broken guard can send traffic.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	file := newProgram(t, "guard", "0.0.0.0:1").file
	for _, command := range []string{"seed", "run", "teardown"} {
		require.Contains(t, expect(ctx, t, 2, command, file), "0.0.0.0:1 is not a loopback address")
	}
	for want, args := range map[string][]string{
		"requires --operator-key": {"seed"},
		"teardown requires":       {"teardown", "--set", `target.community_host_template=""`},
		"invalid shard":           {"run", "--shard", "2/2"},
		"unknown key a":           {"run", "--set", "a=1"},
		"not a directory":         {"run", "--report", filepath.Join(file, "report.json")},
	} {
		require.Contains(t, expect(ctx, t, 2, append(args, file, "--allow-remote")...), want)
	}
}

func TestProgress_DrawsTableOnlyOnTerminal(t *testing.T) {
	for _, terminal := range []bool{false, true} {
		var out strings.Builder
		progress(&out, terminal)(report.Sample{End: 5, Ops: report.Ops{"typing": {Count: 9, Errors: 2}}}, 3)
		require.Regexp(t, "3 clients.* 2 errors", out.String())
		require.Equal(t, terminal, strings.Contains(out.String(), "typing"))
	}
}

func TestCommands_AgainstRelay(t *testing.T) {
	relay := strings.TrimPrefix(e2e.AllInOne(t).Gateway(0), "ws://")
	for name, test := range map[string]func(*testing.T, string){
		"Seed": testSeed, "ForeignHost": testForeignHost, "Teardown": testTeardown, "Shards": testShards,
		"Faults": testFaults, "Turns": testTurns, "LikeBuzz": testRelayLikeBuzz, "SeedProgress": testSeedProgress,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, relay)
		})
	}
}

func testSeedProgress(t *testing.T, relay string) {
	t.Helper()
	c := newProgram(t, "progress", relay, "human.conversations_per_hour = 1",
		"shape = {channels_per_community = 2, history_messages_per_channel = 0, thread_roots_per_channel = 20}")
	log := c.do(0, "seed")
	for _, phase := range []string{"creating channels", "posting history", "starting conversations"} {
		require.Regexp(t, fmt.Sprintf(`(?s)%[1]s: 0%%.*%[1]s: 50%% after .*%[1]s: 100%% after `, phase), log)
	}
	require.Equal(t, 1+20, strings.Count(log, "posting history"), "the start, and every second thread")
}

func testSeed(t *testing.T, relay string) {
	t.Helper()
	c := newProgram(t, "seed", relay, "hot_thread = {seed_replies = 2, authors = 1}")
	c.do(0, "seed", "--set", "shape = {history_messages_per_channel = 30, thread_roots_per_channel = 2, thread_depth = 3}")
	c.do(0, "seed", "--set", "hot_thread.seed_replies = 0")
	messages, parents := c.query(nostr.KindChat), map[nostr.ID]bool{}
	require.Len(t, messages, 30+2*(1+3)+1+2)
	for _, m := range messages {
		parents[sdk.Parent(m.Event)] = true
	}
	require.Len(t, parents, 1+2*3+1, "no parent, two chains and the hot root")
	require.Equal(t, 7, c.query(nostr.KindChannelMembers)[0].Tags.Count("p"))

	// The connections get OKs for AUTH, the channel, the members, AUTH and the post.
	for kind, nth := range map[string]int64{"kind 9000 ": 3, "kind 9 ": 5} {
		var oks atomic.Int64
		rejecting := proxy{frame: func(data []byte, send func([]byte)) {
			if bytes.HasPrefix(data, []byte(`["OK"`)) && oks.Add(1) == nth {
				data = bytes.Replace(data, []byte(`true,"`), []byte(`false,"blocked: `), 1)
			}
			send(data)
		}}.start(t, relay)
		require.Contains(t, newProgram(t, "reject", rejecting, "shape.history_messages_per_channel = 1").do(1, "seed"), kind)
	}
}

func testTurns(t *testing.T, relay string) {
	t.Helper()
	c := newProgram(t, "turns", relay, "population.agents = 2", "shape.history_messages_per_channel = 1",
		"agent = {presence_interval_secs = 0.1, channel_subscriptions = true, turn = {per_hour = 1e6, mean_secs = 0.05}}",
		"ramp = [{users = 1, hold_secs = 1}, {users = 1, hold_secs = 1}]")
	c.do(0, "seed")
	path := filepath.Join(t.TempDir(), "report.json")
	c.do(0, "run", "--report", path)
	r, err := report.Read(path)
	require.NoError(t, err)
	require.Len(t, r.Steps, 2)
	for name, op := range r.Total().Ops {
		require.Zero(t, op.Errors, name)
	}
}

// Buzz does not call itself Apiary, and cannot delete a community.
func testRelayLikeBuzz(t *testing.T, relay string) {
	t.Helper()
	c := newProgram(t, "like-buzz", proxy{status: func(path string) int {
		if strings.HasSuffix(path, "/delete") || path == api.GetInfo.Path() {
			return http.StatusNotFound
		}
		return 0
	}}.start(t, relay), "shape = {thread_roots_per_channel = 1, thread_depth = 2}")
	c.do(0, "seed")
	owner := c.query(nostr.KindCreateChannel)[0].PubKey
	require.NotEmpty(t, c.query(nostr.KindPutUser))
	for _, command := range c.query(nostr.KindPutUser) {
		require.Equal(t, 1, command.Tags.Count("p"))
	}
	require.Contains(t, c.query(nostr.KindCreateChannel)[0].Tags, nostr.Tag{"visibility", "private"})
	for _, m := range c.query(nostr.KindChat) {
		require.Equal(t, m.Tags.Count("t") > 0, m.PubKey == owner, "the author must tell a root from a reply")
	}
	_, removal := c.teardown(0)
	require.Equal(t, map[string]int{"archived": 1}, removal.Requested)
	require.Regexp(t, "like-buzz-0.example is archived; use a new run_id", c.do(1, "seed"))
}

func testForeignHost(t *testing.T, relay string) {
	t.Helper()
	const host = `target.community_host_template = "shared.example"`
	owner, other := newProgram(t, "first", relay, host), newProgram(t, "second", relay, host)
	owner.do(0, "seed")
	require.Contains(t, other.do(1, "seed"), "use a new run_id")
	_, removal := other.teardown(0)
	require.Equal(t, fixture.Removal{Requested: map[string]int{}, Absent: 1}, removal)
	owner.do(0, "seed") // neither transferred nor archived
}

func testTeardown(t *testing.T, relay string) {
	t.Helper()
	var failed atomic.Bool
	c := newProgram(t, "teardown", proxy{status: func(path string) int {
		if strings.HasSuffix(path, "/delete") && !failed.Swap(true) {
			return http.StatusBadGateway
		}
		return 0
	}}.start(t, relay), "shape.communities = 3")
	c.do(0, "seed", "--set", "shape.communities = 2")
	requested, removal := c.teardown(1)
	require.Equal(t, []int{1, 1, 1}, []int{requested, removal.Failed, removal.Absent})
	for range 2 {
		requested, removal = c.teardown(0)
		require.Equal(t, []int{2, 0, 1}, []int{requested, removal.Failed, removal.Absent})
	}
	require.Regexp(t, "create teardown-0.example.*use a new run_id", c.do(1, "seed"))
	require.Contains(t, c.do(1, "teardown", "--set", `target.operator_url = "http://wrong.example"`), "operator_url")
}

func testShards(t *testing.T, relay string) {
	t.Helper()
	c, dir := newProgram(t, "shards", relay, "desktop.fraction = 1"), t.TempDir()
	a, b, merged := filepath.Join(dir, "a"), filepath.Join(dir, "b"), filepath.Join(dir, "merged")
	c.do(0, "seed")
	c.do(0, "run", "--shard", "0/2", "--report", a)
	line, _, _ := strings.Cut(c.do(0, "run", "--shard", "1/2", "--report=-"), "\n")
	require.NoError(t, os.WriteFile(b, []byte(line), 0o600))
	require.Contains(t, expect(t.Context(), t, 0, "merge", a, b, "--report", merged), `"connect":{"count":5,"errors":0`)
	require.Contains(t, expect(t.Context(), t, 0, "compare", a, merged), "step 2: 3 -> 5 clients")
}

func testFaults(t *testing.T, relay string) {
	t.Helper()
	const delay, subscriptions = 2 * time.Second, 4 * 4
	// The run ends after a number of deliveries, however slow the machine is.
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var eoses, subscribed, deliveries, eligible, dropped, delayed, duplicated, queries atomic.Int64
	subscribed.Store(math.MaxInt64)
	c := newProgram(t, "faults", proxy{
		status: func(path string) int {
			if path == "/query" && queries.Add(1)%2 == 0 {
				return http.StatusTooManyRequests
			}
			return 0
		},
		frame: func(data []byte, send func([]byte)) {
			// A client opens its last subscription after it has processed the EOSE of the one for messages.
			if bytes.HasPrefix(data, []byte(`["EOSE"`)) && eoses.Add(1) == subscriptions {
				subscribed.Store(time.Now().UnixNano())
			}
			var due int64
			if _, content, ok := bytes.Cut(data, []byte(`"content":"loadgen `)); ok {
				fmt.Sscan(string(content), &due)
				deliveries.Add(1)
			}
			if due <= subscribed.Load() { // a message that races with a subscription need not arrive
				send(data)
				return
			}
			switch eligible.Add(1) {
			case 100:
				dropped.Add(1)
				stop()
			case 1:
				delayed.Add(1)
				time.AfterFunc(delay, func() { send(data) })
			case 2:
				duplicated.Add(1)
				send(data)
				send(data)
			default:
				send(data)
			}
		},
	}.start(t, relay), "human.messages_per_hour = 9000", "agent.query_interval_secs = 0.4",
		"ramp = [{users = 1, hold_secs = 120}]")
	c.do(0, "seed")
	path := filepath.Join(t.TempDir(), "report.json")
	require.Contains(t, expect(ctx, t, 1, c.args("run", "--report", path)...), "deliveries were lost")
	r, err := report.Read(path)
	require.NoError(t, err)
	total := r.Total()
	require.Equal(t, report.Deliveries{Lost: dropped.Load(), Duplicated: duplicated.Load()}, total.Deliveries)
	require.Equal(t, deliveries.Load()-dropped.Load(), total.Ops["deliver"].Count)
	require.Equal(t, queries.Load()/2, total.Ops["agent_poll"].Throttled)
	require.Empty(t, total.Failures)
	var slow int64
	for _, bar := range total.Ops["deliver"].Histogram {
		if bar.To >= delay.Microseconds() {
			slow += bar.Count
		}
	}
	require.GreaterOrEqual(t, slow, delayed.Load()) // a busy machine can delay others too
}
