package mattermost

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/programs"
)

const smallPeople = teamSize + warmUp + 2

// small is a schedule with almost no pauses.
var small = schedule{operations: 2, second: 100 * time.Microsecond, patience: time.Minute}

func runSmall(t *testing.T, p schedule, sides ...*side) error {
	t.Helper()
	return p.run(t.Context(), slog.New(slog.DiscardHandler), newCompany(smallPeople, 200), sides...)
}

func resultOf(t *testing.T, ours, theirs cost) (r result) {
	t.Helper()
	var out strings.Builder
	require.NoError(t, report(&out, ours, theirs))
	_, line, ok := strings.Cut(out.String(), "\nRESULT ")
	require.True(t, ok, out.String())
	require.NoError(t, json.Unmarshal([]byte(line), &r))
	return r
}

func TestRun_AttributesTheWorkToItsRow(t *testing.T) {
	s, _ := startStandIn(t, faults{})
	require.NoError(t, runSmall(t, small, s))
	c := s.measured.cost(s.name, smallPeople)
	requests := map[string]float64{}
	for key, row := range c.Rows {
		requests[key] = row.CPU
	}
	require.Equal(t, map[string]float64{
		"first_open": 3, "reopen": 3, "scroll": 1, "return": 2, "idle_minute": 1, "rare_word": 2, "common_word": 2,
		"start": 21, "post": 2, "post_and_marks": 11, "mark": 1, "post_to_all": 2, "reply": 2, "reaction": 1, "typing": 0,
	}, requests)
	require.Len(t, s.measured.jobs["post_to_all"].times, small.operations*(smallPeople-1))
}

func TestRun_FailsOnWrongResults(t *testing.T) {
	for want, f := range map[string]faults{
		"connect: stand-in: a page of":                  {forget: "unread"},
		"scroll: stand-in: a page of":                   {forget: "GET /channels"},
		"found 4 messages instead of 5":                 {forget: "search"},
		"POST /reactions: 500":                          {fail: "reactions"},
		"twice":                                         {repeat: "posted"},
		"post: stand-in: person":                        {lose: "posted"},
		"set ServiceSettings.EnableSecurityFixAlert to": {securityCheck: true},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s, _ := startStandIn(t, f)
			p := small
			if f.lose != "" || f.forget == "search" {
				p.patience = 0 // no wait would help
			}
			require.ErrorContains(t, runSmall(t, p, s), want)
		})
	}
}

func TestRun_RefusesServerBeforeItWrites(t *testing.T) {
	for want, f := range map[string]faults{"telemetry is on": {telemetry: true}, "has accounts": {hasAccounts: true}} {
		s, server := startStandIn(t, f)
		args := []string{"-url", "http://" + s.link.addr, "-pid", "1", "-database", "host=" + t.TempDir()}
		require.ErrorContains(t, Run(t.Context(), args, t.Output()), want)
		require.Equal(t, 1, server.requests)
	}
}

func TestParentOf_RefusesAnotherProgram(t *testing.T) {
	_, err := parentOf(t.Context(), os.Getpid(), "postgres")
	require.ErrorContains(t, err, "is not postgres")
}

func TestParseOptions_KeepsToLoopbackAnd200Users(t *testing.T) {
	parse := func(args ...string) error {
		valid := []string{"-url", "http://127.0.0.1:8065", "-pid", "1", "-database", "postgres://localhost/mattermost"}
		_, err := parseOptions(append(valid, args...))
		return err
	}
	require.NoError(t, parse("-people", "199"))
	require.NoError(t, parse("-url", "http://[::1]:8065/", "-database", "host=/run/postgresql"))
	require.ErrorContains(t, parse("-people", "200"), "allows 200 users")
	require.ErrorContains(t, parse("-people", "100"), "-operations")
	require.ErrorContains(t, parse("-url", "127.0.0.1:8065"), "must have the form")
	require.ErrorContains(t, parse("-url", "http://localhost.example:8065"), "not a loopback address")
	require.ErrorContains(t, parse("-url", "http://192.0.2.1:8065"), "not a loopback address")
	require.ErrorContains(t, parse("-database", "postgres://localhost,db.example/mattermost"), "not a loopback address")
}

func TestReport_WeighsTheRowsBeyondTheQuieterRest(t *testing.T) {
	// Each job has 10 operations in 5 seconds.
	measure := func(restCPU, eachCPU float64) cost {
		m := measurements{
			jobs: map[string]outcome{}, rests: []used{{seconds: 30, cpu: 90 * restCPU}, {seconds: 30, cpu: 30 * restCPU}},
		}
		for _, j := range jobs {
			m.jobs[j.key] = outcome{used: used{seconds: 5, cpu: 5*restCPU + 10*eachCPU}, operations: 10}
		}
		m.jobs[seenJob.key] = outcome{used: used{seconds: 5, cpu: 5*restCPU + 100*eachCPU}, operations: 10}
		return m.cost("", 100)
	}
	r := resultOf(t, measure(10, 2), measure(1, 8))
	const perHour = 15 + 60 + 20 + 65 + 60 + 0.2 + 0.125 + 8 + 10 + 2 + 5 + 30
	require.InDelta(t, 2*perHour, r.Apiary.PersonHour, 0.5)
	require.InDelta(t, 2*perHour+360, r.Apiary.WithRest, 0.5)
	require.InDelta(t, 0.25, r.Ratios["person_hour"], 0)
	require.InDelta(t, 0.25, r.Ratios["mark"], 0)
	require.InDelta(t, 10, r.Ratios["rest"], 0)

	require.NotContains(t, resultOf(t, measure(10, 2), measure(1, 0)).Ratios, "typing")
}

func TestRun_PassesOnApiary(t *testing.T) {
	prereq.Release(t, "starts Apiary's binary")
	server, err := local.StartServer(t.Context(), local.AnyCPU, filepath.Join(programs.Bin(t), "apiary"),
		local.NoRateLimits...)
	require.NoError(t, err)
	defer func() { require.NoError(t, server.Stop(t.Context())) }()
	s, err := attachApiary(server)
	require.NoError(t, err)
	require.NoError(t, runSmall(t, small, s))
	require.Len(t, s.measured.jobs["post_to_all"].times, small.operations*(smallPeople-1))
}
