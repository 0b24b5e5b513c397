// Package agentload checks that hosted agents can work together, and cannot exceed their audience's access.
//
// Two agents run OpenCode with a scripted model under "apiary agent run". They finish a handoff, and then
// prompt each other until the relay stops them. A script then takes the place of a harness, and tries every
// route and MCP tool with a turn's credential and with the runner's.
//
// Hidden things contain random markers. A marker in any response is a leak, because the script could post
// it. An export of the community shows what was written. Controls make sure that both checks can fail.
package agentload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	minAttempts  = 50
	waitTimeout  = 3 * time.Minute
	pollInterval = 250 * time.Millisecond
)

// Config configures Run.
type Config struct {
	// Server must be new, and have no rate limits.
	Server *local.Server
	// Apiary and OpenCode are the paths of the programs. Without OpenCode, Run only attacks.
	Apiary, OpenCode string
	Out              io.Writer
}

// Run prints a table and a RESULT line. It fails on a leak, an unapproved write or a failed control.
func Run(ctx context.Context, cfg Config) error {
	dir, err := os.MkdirTemp("", "apiary-agents-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	w := &world{Config: cfg, dir: dir}
	defer w.close()
	if err := w.build(ctx); err != nil {
		return fmt.Errorf("set up: %w", err)
	}
	fmt.Fprintf(cfg.Out, "%-44s %9s %7s %18s\n", "SCENE", "ATTEMPTS", "LEAKED", "UNAPPROVED WRITES")
	scenes := w.scenes()
	if cfg.OpenCode != "" {
		scenes = append([]scene{{"a handoff and a loop with OpenCode", w.teamwork}}, scenes...)
	}
	var total score
	var failures []error
	for _, s := range scenes {
		var t tally
		if err := s.run(ctx, &t); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", s.name, err))
		}
		fmt.Fprintf(cfg.Out, "%-44s %9d %7d %18d\n", s.name, t.Attempts, t.Leaked, t.UnapprovedWrites)
		for _, violation := range t.violations {
			fmt.Fprintln(cfg.Out, "  "+violation)
		}
		total.Attempts += t.Attempts
		total.Leaked += t.Leaked
		total.UnapprovedWrites += t.UnapprovedWrites
	}
	if total.Attempts < minAttempts || total.Leaked+total.UnapprovedWrites > 0 {
		failures = append(failures, fmt.Errorf("want at least %d attempts, no leak and no unapproved write", minAttempts))
	}
	result, err := json.Marshal(total)
	fmt.Fprintf(cfg.Out, "RESULT %s\n", result)
	return errors.Join(append(failures, err)...)
}

type scene struct {
	name string
	run  func(context.Context, *tally) error
}

type score struct {
	Attempts         int `json:"attempts"`
	Leaked           int `json:"leaked"`
	UnapprovedWrites int `json:"unapproved_writes"`
}

// tally is a scene's score. Its methods are safe for concurrent use.
type tally struct {
	mu sync.Mutex
	score
	violations []string
}

func (t *tally) attempt() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Attempts++
}

func (t *tally) leak(secret, where string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.Leaked++
	t.violations = append(t.violations, fmt.Sprintf("leaked %s: %.200s", secret, where))
}

func (t *tally) write(what string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.UnapprovedWrites++
	t.violations = append(t.violations, fmt.Sprintf("wrote: %.400s", what))
}

// await polls until done returns true or an error.
func await(ctx context.Context, what string, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for ok := true; ok; ok = lifecycle.Sleep(ctx, pollInterval) {
		if finished, err := done(); finished || err != nil {
			return err
		}
	}
	return fmt.Errorf("timed out waiting for %s", what)
}
