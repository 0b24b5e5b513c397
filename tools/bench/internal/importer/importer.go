// Package importer implements "bench import", which imports three years of generated history into
// the all-in-one server. It kills and resumes the import twice, and compares an export with the
// expected events.
package importer

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	// minEvents leaves enough batches for two kills.
	minEvents = 30_000
	// Memory counts as flat if the command stays below maxCommandMiB, and the server's peak grows by
	// less than maxGrowthMiB after the first third.
	maxCommandMiB = 200
	maxGrowthMiB  = 100
)

// Run runs "bench import" with the given arguments.
func Run(ctx context.Context, args []string, out io.Writer) error {
	b := &bench{out: out}
	flags := flag.NewFlagSet("bench import", flag.ContinueOnError)
	flags.StringVar(&b.binary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.IntVar(&b.events, "events", 1_000_000, "number of events to generate")
	if err := flags.Parse(args); err != nil {
		return err
	}
	return b.run(ctx)
}

type sample struct {
	at   time.Time
	done int
}

type bench struct {
	binary, dir string
	events      int
	out         io.Writer
	server      *local.Server
	samples     []sample  // one per checkpoint
	commandMiB  float64   // peak resident memory
	serverMiB   []float64 // peak resident memory after each run
}

func (b *bench) run(ctx context.Context) (err error) {
	if b.events < minEvents {
		return fmt.Errorf("--events must be at least %d", minEvents)
	}
	if b.dir, err = os.MkdirTemp("", "apiary-import-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	g, err := newGenerator()
	if err != nil {
		return err
	}
	file := filepath.Join(b.dir, "events.jsonl")
	fmt.Fprintf(os.Stderr, "signing %d events\n", b.events)
	if err := g.write(ctx, file, b.events); err != nil {
		return err
	}
	if b.server, err = local.StartServer(ctx, local.AnyCPU, b.binary); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.server.Stop(ctx)) }()

	start := time.Now()
	for _, killAt := range []int{b.events / 3, 2 * b.events / 3, 0} {
		cmd := b.command(ctx, "import", file, "--work-dir", b.dir, "--widen-access", "--source-key",
			g.relay.PubKey().String())
		if err := b.watch(cmd, killAt); err != nil {
			return fmt.Errorf("import: %w", err)
		}
	}
	importTime := time.Since(start)
	b.samples = append(b.samples, sample{time.Now(), b.events})
	if err := b.command(ctx, "export", file).Run(); err != nil {
		return fmt.Errorf("export: %w", err)
	}
	exportTime := time.Since(start) - importTime
	mismatched, err := g.mismatches(file)
	if err != nil {
		return err
	}
	return b.report(mismatched, importTime, exportTime)
}

func (b *bench) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, b.binary, //nolint:gosec // the user picks the binary
		append([]string{name, "--data", b.server.DataDir(), "localhost"}, args...)...)
	cmd.Stdout = os.Stderr
	cmd.Stderr = os.Stderr
	return cmd
}

// watch runs an import and samples its progress. Unless killAt is 0, it kills the import during the
// batch that follows that many events.
func (b *bench) watch(cmd *exec.Cmd, killAt int) error {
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
			kib, rssErr := monitor.PeakRSSKiB(b.server.PID)
			b.serverMiB = append(b.serverMiB, kib/1024)
			if killed {
				return rssErr
			}
			return errors.Join(err, rssErr)
		case <-time.After(20 * time.Millisecond):
		}
		kib, _ := monitor.PeakRSSKiB(cmd.Process.Pid) // the process may have exited
		b.commandMiB = max(b.commandMiB, kib/1024)
		var checkpoint struct{ Next int }
		data, _ := os.ReadFile(filepath.Join(b.dir, "localhost.import", "checkpoint"))
		if json.Unmarshal(data, &checkpoint) != nil {
			continue
		}
		if len(b.samples) == 0 || checkpoint.Next > b.samples[len(b.samples)-1].done {
			b.samples = append(b.samples, sample{time.Now(), checkpoint.Next})
		}
		if killAt > 0 && checkpoint.Next >= killAt && !killed {
			killed = true
			time.AfterFunc(150*time.Millisecond, func() { _ = cmd.Process.Kill() })
		}
	}
}

// rate returns the events per second between the checkpoints that enclose a range of events.
func (b *bench) rate(from, to int) float64 {
	first := b.samples[slices.IndexFunc(b.samples, func(s sample) bool { return s.done > from })-1]
	last := b.samples[slices.IndexFunc(b.samples, func(s sample) bool { return s.done >= to })]
	return math.Round(float64(last.done-first.done) / last.at.Sub(first.at).Seconds())
}

func (b *bench) report(mismatched int, importTime, exportTime time.Duration) error {
	overall := math.Round(float64(b.events) / importTime.Seconds())
	tenth := b.events / 10
	first := b.rate(b.samples[0].done, b.samples[0].done+tenth)
	last := b.rate(b.events-tenth, b.events)
	fmt.Fprintf(b.out, `import, including restarts  %.0f events/s
first and last tenth        %.0f and %.0f events/s
export                      %.0f events/s
peak memory of the command  %.0f MiB
peak memory of the server   %.0f MiB after each third
RESULT {"events":%d,"mismatched":%d,"events_per_s":%.0f,"first_tenth_per_s":%.0f,"last_tenth_per_s":%.0f}
`, overall, first, last, float64(b.events)/exportTime.Seconds(), b.commandMiB, b.serverMiB,
		b.events, mismatched, overall, first, last)
	switch {
	case mismatched > 0:
		return errors.New("the export differs from the expected events")
	case b.commandMiB > maxCommandMiB, b.serverMiB[2]-b.serverMiB[0] > maxGrowthMiB:
		return errors.New("memory use is not flat")
	}
	return nil
}
