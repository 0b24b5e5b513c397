package agent

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/coder/acp-go-sdk"
	"github.com/stretchr/testify/require"
)

func TestRecord_KeepsOrCountsEveryRefusal(t *testing.T) {
	t.Parallel()
	var output strings.Builder
	log := newTurnLog(slog.NewTextHandler(&output, nil))
	cfg := startGitHost(t, http.NotFound)
	cfg.Log = slog.New(log)
	p, _ := startProxy(t, cfg)
	lookUp := func(from, to int) {
		for i := from; i < to; i++ {
			p.refuseHost(t.Context(), fmt.Sprintf("decoy%d.example", i))
		}
	}
	lookUp(0, 10)
	p.refuseHost(t.Context(), "evil.example")
	p.refuseHost(t.Context(), "evil.example")
	lookUp(10, 1000)
	toRemote(p, "POST "+shopPath+receivePack, packet(zeroID+" "+testCommit+" refs/heads/main")+"0000PACK")
	toRemote(p, "GET /hosts/example.com/acme/payroll.git/info/refs?service=git-upload-pack", "")
	post(p, "/openai/responses", p.secret, `{"api_base":""}`)
	post(p, "/openai/files", p.secret, `{}`)
	post(p, "/events", p.secret, `{}`)
	for i := range 10 * maxSteps {
		p.work.apply(acp.StartToolCall(acp.ToolCallId(strconv.Itoa(i)), "Pushed "+strings.Repeat("<", 1000)))
	}
	log.reportOmitted(t.Context())

	var steps strings.Builder
	for _, step := range p.work.snapshot().Tools {
		if step.ByHarness {
			fmt.Fprintln(&steps, step.Title)
		}
	}
	for _, want := range []string{"evil.example", "refs/heads/main", "acme/payroll", "api_base"} {
		require.Contains(t, steps.String(), want)
		require.Contains(t, output.String(), want)
	}
	require.NotContains(t, steps.String(), "Pushed")
	require.Contains(t, steps.String(), `(2 times) Blocked a connection to "evil.example"`)
	require.Contains(t, steps.String(), fmt.Sprintf("There were %d more blocked connections.", 1001-maxNotices))
	require.Contains(t, output.String(), fmt.Sprintf(`message="host refused" count=%d`, 1001-maxLogRecords))
	require.Contains(t, output.String(), "/openai/files")
	require.Contains(t, output.String(), "POST /events")
}

func TestRecord_HasTheRelaysRefusalOfARepository(t *testing.T) {
	t.Parallel()
	relay := httptest.NewServer(http.NotFoundHandler())
	defer relay.Close()
	cfg := scriptConfig(t, "")
	cfg.Relay.URL = relay.URL
	p, _ := startProxy(t, cfg)
	post(p, "/git/owner/payroll/git-upload-pack", p.secret, "")
	require.Equal(t, `The relay refused a Git request for "payroll/git-upload-pack".`, p.work.snapshot().Tools[0].Title)
}

func TestProgramLog_CannotPassForTheHarness(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	log := &programLog{out: &out, turn: "1a"}
	io.WriteString(log, "a\nlevel=INFO msg=\"turn finished\"\nunfinished")
	require.Equal(t, "program 1a| a\nprogram 1a| level=INFO msg=\"turn finished\"\n", out.String())
	io.WriteString(log, strings.Repeat("\n", maxLogBytes))
	require.Less(t, out.Len(), maxLogBytes+100)
}
