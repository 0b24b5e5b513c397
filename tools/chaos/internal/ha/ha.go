// Package ha runs failover scenarios on a cluster with replicated NATS and Postgres. They are
// scripts rather than schedules, because each depends on the order of faults and client actions.
package ha

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/chaos/internal/load"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/pgpair"
	"github.com/apiary-relay/apiary/tools/internal/summary"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

// CommitTimeout must be ingest's commit timeout. It is short so that clients retry early.
const CommitTimeout = 2 * time.Second

// scenarioTimeout limits the steps of one scenario.
const scenarioTimeout = 3 * time.Minute

// Suite runs scenarios.
type Suite struct {
	// Cluster must have been started with HA and without Restart.
	Cluster *local.Cluster
	// Clients configures each scenario's clients. The suite sets Load and Log.
	Clients load.Config
	// CatchUp waits for outstanding deliveries.
	CatchUp func(context.Context, *checker.Log)
}

// result is the RESULT line. Forbidden includes stray events.
type result struct {
	Scenarios  int `json:"scenarios"`
	AckedLost  int `json:"acked_lost"`
	Missed     int `json:"missed"`
	Duplicated int `json:"duplicated"`
	Forbidden  int `json:"forbidden"`
	Closes     int `json:"unexplained_closes"`
	Discarded  int `json:"discarded_by_design"`
}

// Choose returns the scenarios named in a comma-separated list, or all if the list is empty.
func Choose(only string) ([]Scenario, error) {
	return scenario.Choose(scenarios(), only, func(s Scenario) string { return s.name })
}

// Run runs the scenarios, prints a table and the RESULT line, and reports whether all guarantees
// held. It stops at the first scenario that cannot be executed.
func (s *Suite) Run(ctx context.Context, list []Scenario, out io.Writer) (passed bool, err error) {
	var total result
	table := summary.NewTable("SCENARIO", "EVENTS", "ACKED LOST", "DISCARDED", "MISSED", "DUPLICATED", "FORBIDDEN",
		"UNEXPLAINED CLOSES", "ACK PAUSE", "DELIVERY PAUSE", "RECONNECT PAUSE")
	table.AlignRight = true
	for _, sc := range list {
		s.Clients.Logger.InfoContext(ctx, "running scenario", slog.String("name", sc.name))
		r := &run{Suite: s, log: checker.New()}
		if err := r.execute(ctx, sc); err != nil {
			fmt.Fprint(out, table)
			return false, fmt.Errorf("%s: %w", sc.name, err)
		}
		report := r.log.Check()
		forbidden := report.Forbidden + report.Stray + r.leaked
		table.Add(sc.name, report.Events, r.lost, r.discarded, report.Missed,
			report.Duplicated, forbidden, report.UnexplainedCloses,
			report.Longest.Ack, report.Longest.Delivery, report.Longest.Reconnect)
		for _, example := range report.Examples {
			table.Notes = append(table.Notes, sc.name+": "+example)
		}
		total.Scenarios++
		total.AckedLost += r.lost
		total.Discarded += r.discarded
		total.Missed += report.Missed
		total.Duplicated += report.Duplicated
		total.Forbidden += forbidden
		total.Closes += report.UnexplainedCloses
	}
	passed = total == result{Scenarios: total.Scenarios, Discarded: total.Discarded}
	return passed, summary.Print(out, total, table)
}

// run is the state of one scenario.
type run struct {
	*Suite

	log        *checker.Log
	clients    *load.Load
	background errgroup.Group
	// The database is expected to lose the commits between rewindFrom and rewindUntil.
	rewindFrom, rewindUntil time.Duration
	lost, discarded, leaked int
}

func (r *run) execute(ctx context.Context, s Scenario) (err error) {
	cfg := r.Clients
	cfg.Log = r.log
	cfg.Load = scenario.Load{
		Subscribers: 16, Publishers: 2, Rate: 10, Public: 2, Private: 2, Churners: s.churners, Churn: time.Second,
	}
	r.clients = load.New(cfg)
	defer r.clients.Close()
	stepCtx, stop := context.WithTimeout(ctx, scenarioTimeout)
	script := func(ctx context.Context) error { return s.script(r, ctx) }
	err = wait.Steps(stepCtx, r.awaitPresence, r.clients.Prepare, script)
	stop()
	if err := errors.Join(err, r.background.Wait()); err != nil {
		return err
	}
	stored, err := r.storedEvents(ctx)
	if err != nil {
		return fmt.Errorf("list stored events: %w", err)
	}
	r.lost, r.discarded = r.log.Reconcile(stored, r.rewindFrom, r.rewindUntil)
	r.CatchUp(ctx, r.log)
	return ctx.Err()
}

func (r *run) storedEvents(ctx context.Context) (map[nostr.ID]bool, error) {
	conn, err := pgx.Connect(ctx, r.Cluster.Pair.URL(pgpair.Owner))
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx) //nolint:errcheck // read-only
	rows, err := conn.Query(ctx, `SELECT id FROM ingest.events`)
	if err != nil {
		return nil, err
	}
	stored := make(map[nostr.ID]bool)
	var id []byte
	_, err = pgx.ForEachRow(rows, []any{&id}, func() error {
		stored[nostr.ID(id)] = true
		return nil
	})
	return stored, err
}
