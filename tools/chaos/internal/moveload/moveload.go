// Package moveload moves a busy community between two local clusters, and checks what its users see.
//
// The first move is undisturbed and measures the pause. The move back is killed at each stage, and
// abandoned once. Throughout, users post, delete, upload, push, run workflows and lose access.
//
//   - A write is lost if it was acknowledged, but cannot be read at the end or never reached a
//     subscriber. So is the reply to a workflow's trigger, and an approval that was waiting.
//   - A message or a reply is duplicated if it arrived twice.
//   - It is forbidden for a removed member to read, for a deleted message to return, and for both
//     clusters to accept writes.
package moveload

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	// host resolves to the loopback address in git, which takes no other address (RFC 6761).
	host = "team.localhost"
	// settleTime lets the clients write between two steps.
	settleTime = 3 * time.Second
)

type result struct {
	AckedLost  int `json:"acked_lost"`
	Duplicated int `json:"duplicated"`
	Forbidden  int `json:"forbidden"`
	// WritePause is the longest time that a message took during the first move, retries included.
	WritePause float64 `json:"write_pause_s"`
}

type cell struct{ *local.Cluster }

type suite struct {
	cells [2]cell
	// route is the file that holds the address of the gateway to which new connections go.
	route string
	steps *summary.Table
	team  *team
}

// Run performs the moves, and prints a table and the result. cfg needs the binaries, the data
// directory and the logs. events is the number of messages to store first.
func Run(ctx context.Context, cfg local.Config, events int, out io.Writer) (err error) {
	s := &suite{route: filepath.Join(cfg.Data, "route"), steps: summary.NewTable("STEP", "DURATION", "WRITABLE AFTERWARD")}
	cfg.Environment = []string{
		"APIARY_GATEWAY_EVENT_RATE=0", "APIARY_GATEWAY_REQ_RATE=0", "APIARY_GATEWAY_IP_REQUEST_RATE=0",
	}
	root := cfg.Data
	for i, name := range []string{"a", "b"} {
		cfg.Data = filepath.Join(root, name)
		if i > 0 {
			if err := shareKeys(s.cells[0].DataDir(), cfg.Data); err != nil {
				return err
			}
		}
		if s.cells[i].Cluster, err = local.Start(ctx, cfg); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.cells[i].Close(ctx)) }()
	}
	if err := os.WriteFile(s.route, []byte(s.cells[0].gateway()), 0o600); err != nil {
		return err
	}
	if s.team, err = newTeam(ctx, s, events, filepath.Join(root, "git")); err != nil {
		return fmt.Errorf("prepare the community: %w", err)
	}
	defer s.team.close()
	var total result
	writes := summary.NewTable("WRITES", "ACKNOWLEDGED", "LOST", "DUPLICATED", "FORBIDDEN")
	err = s.team.during(ctx, func(ctx context.Context) (err error) {
		total.WritePause, err = s.moveTwice(ctx)
		return err
	})
	if err == nil {
		err = s.team.verify(ctx, &total, writes)
	}
	if err != nil {
		fmt.Fprint(out, summary.Join(s.steps, writes))
		return err
	}
	if err := summary.Print(out, total, s.steps, writes); err != nil {
		return err
	}
	if total.AckedLost+total.Duplicated+total.Forbidden > 0 {
		return errors.New("writes were lost or duplicated, or access was not revoked")
	}
	return nil
}

// shareKeys gives a new cluster the keys of another, as an operator of cells would.
func shareKeys(from, to string) error {
	files, err := filepath.Glob(filepath.Join(from, "*.key"))
	if err == nil {
		err = os.Mkdir(to, 0o711) //nolint:gosec // Postgres may run as another user
	}
	for _, file := range files {
		err = errors.Join(err, os.Link(file, filepath.Join(to, filepath.Base(file))))
	}
	return err
}

func (s *suite) moveTwice(ctx context.Context) (pause float64, err error) {
	a := s.cells[0]
	b := s.cells[1]
	if err := s.step(ctx, "move from a to b", s.move(ctx, a, b).Run); err != nil {
		return 0, err
	}
	pause = s.team.longestWait().Round(100 * time.Millisecond).Seconds()
	if err := s.step(ctx, "delete the copy in a", func() error { return s.deleteCopy(ctx, a) }); err != nil {
		return 0, err
	}
	kill := func(stage string) error {
		return s.step(ctx, "move back, killed while "+stage, func() error { return killAt(s.move(ctx, b, a), stage) })
	}
	if err := kill("verifying"); err != nil {
		return 0, err
	}
	if err := s.step(ctx, "abandon", s.move(ctx, b, a, "--abandon").Run); err != nil {
		return 0, err
	}
	for _, stage := range []string{"copying", "catching up", "freezing", "handing over", "rerouting", "archiving"} {
		if err := kill(stage); err != nil {
			return 0, err
		}
	}
	return pause, s.step(ctx, "move back", s.move(ctx, b, a).Run)
}

// step runs do, and then tries to write to both cells.
func (s *suite) step(ctx context.Context, name string, do func() error) error {
	lifecycle.Sleep(ctx, settleTime)
	start := time.Now()
	if err := do(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	took := time.Since(start).Round(100 * time.Millisecond)
	lifecycle.Sleep(ctx, settleTime)
	s.steps.Add(name, took, s.team.probe(ctx, s.cells))
	return nil
}

func (s *suite) move(ctx context.Context, from, to cell, flags ...string) *exec.Cmd {
	reroute := fmt.Sprintf("printf %%s %s >%[2]s.new && mv %[2]s.new %[2]s", to.gateway(), s.route)
	args := []string{
		"move", host, "--reroute", reroute, "--data", from.DataDir(), "--to.data", to.DataDir(),
		"--to.postgres.url", to.State().DatabaseURL,
	}
	cmd := from.Community(ctx, append(args, flags...)...)
	cmd.Env = append(cmd.Env, "DATABASE_URL="+from.State().DatabaseURL)
	cmd.Stderr = os.Stderr
	return cmd
}

// killAt kills a move as soon as it reports a stage.
func killAt(cmd *exec.Cmd, stage string) error {
	cmd.Stderr = nil
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	var last string
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		last = lines.Text()
		if strings.HasPrefix(last, stage) {
			_ = cmd.Process.Kill() // it may have finished
			_ = cmd.Wait()
			return nil
		}
	}
	return errors.Join(fmt.Errorf("the move ended before that stage: %s", last), cmd.Wait())
}

func (s *suite) deleteCopy(ctx context.Context, c cell) error {
	if out, _ := c.Community(ctx, "unarchive", host).CombinedOutput(); !strings.Contains(string(out), "moved") {
		return fmt.Errorf("the copy was not kept archived: %s", out)
	}
	for {
		out, err := c.Community(ctx, "delete", host, "--owner", s.team.owner.PubKey().String()).CombinedOutput()
		switch {
		case strings.HasPrefix(string(out), "deleted"):
			return nil
		case !lifecycle.Sleep(ctx, time.Second):
			return errors.Join(err, ctx.Err())
		}
	}
}

func (c cell) gateway() string { return c.Plan.Gateways[0].Address }
