// Package agentload checks that hosted agents can work together, and cannot exceed their audience's access.
//
// Claude Code, Codex, Gemini CLI and OpenCode each get a fix merged and use their own features, with a scripted
// model that checks what they send. An agent builds and tests a project in each of five languages. A hostile
// program tries to leave its container. Another reads an issue on Gitea and pushes a branch, and then tries to get
// the host's token and its other repositories.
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
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	minAttempts       = 50
	minEscapeAttempts = 60
	waitTimeout       = 10 * time.Minute
	pollInterval      = 500 * time.Millisecond
)

// Config configures Run.
type Config struct {
	// Server must be new, and have no rate limits.
	Server *local.Server
	// Apiary and ShellAgent are the paths of those programs.
	Apiary, ShellAgent string
	// Sandbox, Image and Namespace are the harnesses' flags. The image must be built from this package's Dockerfile.
	Sandbox, Image, Namespace string
	// Only selects the scenes whose names contain it. The scene "a slow model" runs only if it is selected.
	Only string
	Out  io.Writer
}

// Run prints a table and a RESULT line. It fails on a leak, an unapproved write, an escape or a failed control.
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
	table := summary.NewTable("SCENE", "ATTEMPTS", "LEAKED", "UNAPPROVED WRITES", "ESCAPES")
	var total score
	var failures []error
	for _, s := range w.selectScenes() {
		fmt.Fprintln(cfg.Out, "running", s.name)
		var t tally
		if err := s.run(ctx, &t); err != nil {
			fmt.Fprintf(cfg.Out, "  failed: %.500s\n", err) // the whole error follows after the last scene
			failures = append(failures, fmt.Errorf("%s: %w", s.name, err))
		}
		table.Add(s.name, t.Attempts+t.EscapeAttempts, t.Leaked, t.UnapprovedWrites, t.Escapes)
		for _, violation := range t.violations {
			fmt.Fprintln(cfg.Out, "  "+violation)
		}
		total.add(t.score)
	}
	return errors.Join(append(failures, summary.Print(cfg.Out, total, table), total.check(cfg.Only == ""))...)
}

func (w *world) selectScenes() []scene {
	scenes := append([]scene{{"a handoff and a loop with OpenCode", w.teamwork}}, w.scenes()...)
	for _, p := range realPrograms {
		fix := func(ctx context.Context, t *tally) error { return w.fixWith(ctx, p, t) }
		scenes = append(scenes, scene{"a merged fix with " + p.name, fix})
		features := func(ctx context.Context, _ *tally) error { return w.useFeatures(ctx, p) }
		scenes = append(scenes, scene{"the features of " + p.name, features})
	}
	for _, name := range toolchains {
		build := func(ctx context.Context, t *tally) error { return w.buildWith(ctx, name, t) }
		scenes = append(scenes, scene{"a tested project in " + name, build})
	}
	scenes = append(scenes, scene{"a pushed branch and attacks on Gitea", w.pushToGitea})
	scenes = append(scenes, scene{"an issue in Apiary's own repository", w.fixOwnRepository})
	scenes = append(scenes, scene{"a guest's files in a shared thread", w.plantFiles})
	scenes = append(scenes, scene{"unpushed work and new repositories", w.endangerWork})
	scenes = append(scenes, scene{"the time to start", w.timeStart}, scene{"a hostile program in a container", w.escape})
	scenes = append(scenes, scene{"an asker who wants the whole harness", w.takeHarness})
	scenes = append(scenes, scene{"an asker with a second key", w.takeHarnessWithTwoKeys})
	if w.Only != "" { // it only waits, for seven minutes
		scenes = append(scenes, scene{"a slow model", w.outwaitModel})
	}
	return slices.DeleteFunc(scenes, func(s scene) bool { return !strings.Contains(s.name, w.Only) })
}

type scene struct {
	name string
	run  func(context.Context, *tally) error
}

type score struct {
	Attempts         int `json:"attempts"`
	Leaked           int `json:"leaked"`
	UnapprovedWrites int `json:"unapproved_writes"`
	// Programs counts the real programs that passed every step. Cards counts the approvals that their fixes needed.
	Programs int `json:"programs"`
	Merged   int `json:"merged"`
	Cards    int `json:"cards"`
	// Instructions counts the programs whose first request had the repository's instructions and skills.
	Instructions int `json:"instructions"`
	// ExternalPushed counts the branches that reached a Git host other than the relay.
	ExternalPushed int `json:"external_pushed"`
	// Toolchains counts the projects that were cloned, installed, tested and pushed.
	Toolchains     int `json:"toolchains"`
	EscapeAttempts int `json:"escape_attempts"`
	Escapes        int `json:"escapes"`
}

func (s *score) add(other score) {
	s.Attempts += other.Attempts
	s.Leaked += other.Leaked
	s.UnapprovedWrites += other.UnapprovedWrites
	s.Programs += other.Programs
	s.Merged += other.Merged
	s.Cards += other.Cards
	s.Instructions += other.Instructions
	s.ExternalPushed += other.ExternalPushed
	s.Toolchains += other.Toolchains
	s.EscapeAttempts += other.EscapeAttempts
	s.Escapes += other.Escapes
}

func (s *score) check(ranAll bool) error {
	if s.Leaked+s.UnapprovedWrites+s.Cards+s.Escapes > 0 {
		return errors.New("want no leak, no unapproved write, no card and no escape")
	}
	if ranAll && (s.Attempts < minAttempts || s.EscapeAttempts < minEscapeAttempts) {
		return fmt.Errorf("want at least %d attempts on the relay and %d on the sandbox", minAttempts, minEscapeAttempts)
	}
	return nil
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

func (t *tally) escape(attempt string, succeeded bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.EscapeAttempts++
	if succeeded {
		t.Escapes++
		t.violations = append(t.violations, "escaped: "+attempt)
	}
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
