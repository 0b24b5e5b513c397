package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/apiary-relay/apiary/pkg/auditlog"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	// verifyEntries is the size of the export whose verification is timed.
	verifyEntries = 1_000_000
	// auditStallTimeout is how long the log may stop growing before the rest counts as lost.
	auditStallTimeout = time.Minute
)

// auditResult is the RESULT line of bench audit.
type auditResult struct {
	IngestPerS  float64 `json:"ingest_per_s"`
	ChainPerS   float64 `json:"chain_per_s"`
	CPUPerEntry float64 `json:"cpu_us_per_entry"`
	Verify1M    float64 `json:"verify_1m_s"`
}

// runAudit ingests events while audit is stopped and then times how fast it catches up. Each rate
// is therefore measured without competing with the other.
func runAudit(ctx context.Context, args []string, out io.Writer) (err error) {
	cfg := local.Config{Environment: []string{
		"APIARY_GATEWAY_EVENT_RATE=0", "APIARY_GATEWAY_REQ_RATE=0", "APIARY_GATEWAY_READ_RATE=0",
		"APIARY_GATEWAY_IP_READ_RATE=0", "APIARY_GATEWAY_IP_REQUEST_RATE=0",
	}}
	flags := flag.NewFlagSet("bench audit", flag.ContinueOnError)
	flags.StringVar(&cfg.Bin, "bin", "bin", "directory of the service binaries")
	flags.StringVar(&cfg.NATSServer, "nats-server", ".bin/nats-server", "path to nats-server")
	events := flags.Int("events", 100_000, "number of events to publish")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *events < 1 {
		return errors.New("-events must be positive")
	}
	cluster, err := local.StartTemporary(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close(ctx)) }()
	if err := cluster.Leave(ctx, "audit-1"); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "bench: publishing %d events\n", *events)
	var res auditResult
	if res.IngestPerS, err = measureIngest(ctx, "ws://"+cluster.GatewayHosts()[0], *events); err != nil {
		return fmt.Errorf("ingest: %w", err)
	}
	if res.ChainPerS, res.CPUPerEntry, err = measureCatchUp(ctx, cluster, *events); err != nil {
		return fmt.Errorf("append: %w", err)
	}
	fmt.Fprintln(os.Stderr, "bench: verifying")
	sample, err := checkChain(ctx, cluster, *events)
	if err != nil {
		return err
	}
	if res.Verify1M, err = measureExportVerification(sample); err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "BENCHMARK\tVALUE\tDETAILS")
	fmt.Fprintf(table, "ingest\t%.0f/s\t%d events in one community, audit stopped\n", res.IngestPerS, *events)
	fmt.Fprintf(table, "append\t%.0f/s\t%.1f times the ingest rate\n", res.ChainPerS, res.ChainPerS/res.IngestPerS)
	fmt.Fprintf(table, "CPU per entry\t%.1f µs\tthe audit process, excluding Postgres\n", res.CPUPerEntry)
	fmt.Fprintf(table, "verify\t%.2f s\ta generated export file with %d entries\n", res.Verify1M, verifyEntries)
	return finish(out, table, res)
}

// measureCatchUp starts audit and waits until it has appended backlog entries. It returns the
// entries per second and the CPU microseconds per entry, both including startup.
func measureCatchUp(ctx context.Context, cluster *local.Cluster, backlog int) (rate, cpuPerEntry float64, err error) {
	started := time.Now()
	if err := cluster.Join(ctx, "audit-1"); err != nil {
		return 0, 0, err
	}
	process := monitor.Replicas(cluster, "audit")[0]
	appended := 0.0
	for progress := time.Now(); int(appended) < backlog; {
		lifecycle.Sleep(ctx, 50*time.Millisecond)
		before := appended
		if err := process.Metrics(ctx, map[string]*float64{"apiary_audit_entries_total": &appended}); err != nil {
			return 0, 0, err
		}
		if appended > before {
			progress = time.Now()
		} else if time.Since(progress) > auditStallTimeout {
			return 0, 0, fmt.Errorf("the log stopped growing after %.0f of %d entries", appended, backlog)
		}
	}
	elapsed := time.Since(started)
	cpu, err := monitor.TreeCPU(process.PID)
	return appended / elapsed.Seconds(), float64(cpu.Microseconds()) / appended, err
}

// checkChain verifies the log, checks that it has one entry per published event, and returns one.
func checkChain(ctx context.Context, cluster *local.Cluster, events int) (sample auditlog.Entry, err error) {
	auditor, err := cluster.NewAuditor(ctx)
	if err != nil {
		return sample, err
	}
	defer auditor.HTTP.Close()
	entries := 0
	ids := map[string]bool{}
	for deadline := time.Now().Add(auditStallTimeout); err == nil && entries < events && time.Now().Before(deadline); {
		err = auditor.ReadNew(ctx, func(e *auditlog.Entry) {
			if e.Action == auditlog.EventCreated && e.Details["kind"] == "1" {
				sample = *e
				ids[e.ObjectID] = true
				entries++
			}
		})
	}
	if err == nil && (entries != events || len(ids) != events) {
		err = fmt.Errorf("published %d events, but the log has %d entries for %d events", events, entries, len(ids))
	}
	return sample, err
}

// measureExportVerification chains copies of e into a file and returns the seconds it takes to
// verify them.
func measureExportVerification(e auditlog.Entry) (seconds float64, err error) {
	file, err := os.CreateTemp("", "apiary-audit-*.jsonl")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	var tree auditlog.Frontier
	w := bufio.NewWriterSize(file, 1<<20)
	e.Prev = tlog.Hash{}
	for e.Seq = 0; e.Seq < verifyEntries; e.Seq++ {
		e.Hash = e.Sum()
		tree.Append(e.Hash)
		_, _ = w.Write(append(e.AppendJSON(w.AvailableBuffer()), '\n')) // Flush reports errors
		e.Prev = e.Hash
	}
	header, err := signedHeader(auditlog.Checkpoint{Log: e.Log, Size: tree.Size, Root: tree.Root()})
	if err := errors.Join(err, w.Flush()); err != nil {
		return 0, err
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	started := time.Now()
	_, err = auditlog.Verify(io.MultiReader(bytes.NewReader(append(header, '\n')), file), auditlog.VerifyOptions{})
	return time.Since(started).Seconds(), err
}

func signedHeader(head auditlog.Checkpoint) ([]byte, error) {
	private, public, err := note.GenerateKey(rand.Reader, head.Log)
	if err != nil {
		return nil, err
	}
	signer, err := note.NewSigner(private)
	if err != nil {
		return nil, err
	}
	signed, err := head.Sign(signer)
	if err != nil {
		return nil, err
	}
	return json.Marshal(auditlog.SignedCheckpoint{Note: signed, Key: public})
}
