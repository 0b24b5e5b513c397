// Package importload checks that a large import survives being killed. It imports three years of
// generated events with two kills, and a generated Slack export with one, each into a new all-in-one.
//
// A run fails if an event is lost, repeated or altered, or if memory use grows with the size of the
// import. It needs Linux.
package importload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	// minEvents leaves enough batches for two kills.
	minEvents = 30_000
	// Memory counts as flat if the command stays below maxCommandMiB, and the server's peak grows by
	// less than maxGrowthMiB after the first kill.
	maxCommandMiB = 200
	maxGrowthMiB  = 100
)

// Config configures Run.
type Config struct {
	// Binary is the path of the apiary binary.
	Binary string
	// Events is the size of the file of events, and Messages is the size of the Slack export.
	Events, Messages int
}

// result is one import's entry in the RESULT line.
type result struct {
	Total      int       `json:"total"`
	Mismatched int       `json:"mismatched"`
	CommandMiB float64   `json:"command_mib"` // peak resident memory
	ServerMiB  []float64 `json:"server_mib"`  // peak resident memory at each kill and at the end
}

// suite runs one import.
type suite struct {
	result
	binary, dir string
	server      *local.Server
}

// Run runs both imports and prints the RESULT line.
func Run(ctx context.Context, cfg Config, out io.Writer) error {
	if min(cfg.Events, cfg.Messages) < minEvents {
		return fmt.Errorf("--events and --messages must be at least %d", minEvents)
	}
	events := &suite{binary: cfg.Binary}
	if err := events.run(ctx, events.importEvents, cfg.Events); err != nil {
		return fmt.Errorf("import events: %w", err)
	}
	slack := &suite{binary: cfg.Binary}
	if err := slack.run(ctx, slack.importSlack, cfg.Messages); err != nil {
		return fmt.Errorf("import from Slack: %w", err)
	}
	return summary.Print(out, map[string]result{"events": events.result, "slack": slack.result})
}

// run starts a server, calls load to import total events, and checks the result.
func (s *suite) run(ctx context.Context, load func(context.Context, int) (int, error), total int) (err error) {
	if s.dir, err = os.MkdirTemp("", "apiary-import-"); err != nil {
		return err
	}
	defer os.RemoveAll(s.dir)
	if s.server, err = local.StartServer(ctx, local.AnyCPU, s.binary); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.server.Stop(ctx)) }()
	s.Total = total
	if s.Mismatched, err = load(ctx, total); err != nil {
		return err
	}
	if s.Mismatched > 0 {
		return fmt.Errorf("%d events were lost, repeated or altered", s.Mismatched)
	}
	growth := s.ServerMiB[len(s.ServerMiB)-1] - s.ServerMiB[0]
	if s.CommandMiB > maxCommandMiB || growth > maxGrowthMiB {
		return fmt.Errorf("the command used %.0f MiB of memory, and the server grew by %.0f MiB", s.CommandMiB, growth)
	}
	return nil
}

// importEvents imports generated events with two kills. It returns the number of differences between
// an export and the expected events.
func (s *suite) importEvents(ctx context.Context, total int) (mismatched int, err error) {
	g := newGenerator()
	file := filepath.Join(s.dir, "events.jsonl")
	fmt.Fprintf(os.Stderr, "signing %d events\n", total)
	if err := g.write(ctx, file, total); err != nil {
		return 0, err
	}
	for _, killAt := range []int{total / 3, 2 * total / 3, 0} {
		cmd := s.command(ctx, "import", "localhost", file, "--work-dir", s.dir, "--widen-access",
			"--source-key", g.relay.PubKey().String())
		if err := s.watch(cmd, killAt); err != nil {
			return 0, err
		}
	}
	if err := s.command(ctx, "export", "localhost", file).Run(); err != nil {
		return 0, fmt.Errorf("export: %w", err)
	}
	return g.mismatches(file)
}

func (s *suite) command(ctx context.Context, args ...string) *exec.Cmd {
	args = append(args, "--data", s.server.DataDir())
	cmd := exec.CommandContext(ctx, s.binary, args...) //nolint:gosec // the user picks the binary
	cmd.Stdout = os.Stderr
	cmd.Stderr = os.Stderr
	return cmd
}

// watch runs an import and samples its memory. Unless killAt is 0, it kills the import during the
// batch that follows that many events.
func (s *suite) watch(cmd *exec.Cmd, killAt int) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for killed := false; ; {
		select {
		case err := <-exited:
			if killAt > 0 && (!killed || err == nil) {
				return errors.Join(errors.New("exited before it was killed"), err)
			}
			peak, rssErr := usage.PeakMiB(s.server.PID)
			s.ServerMiB = append(s.ServerMiB, peak)
			if killed {
				return rssErr
			}
			return errors.Join(err, rssErr)
		case <-time.After(20 * time.Millisecond):
		}
		peak, _ := usage.PeakMiB(cmd.Process.Pid) // the process may have exited
		s.CommandMiB = max(s.CommandMiB, peak)
		var checkpoint struct{ Next int }
		data, _ := os.ReadFile(filepath.Join(s.dir, "localhost.import", "checkpoint"))
		if json.Unmarshal(data, &checkpoint) != nil {
			continue
		}
		if killAt > 0 && checkpoint.Next >= killAt && !killed {
			killed = true
			time.AfterFunc(150*time.Millisecond, func() { _ = cmd.Process.Kill() })
		}
	}
}
