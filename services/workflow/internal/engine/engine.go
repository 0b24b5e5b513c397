// Package engine starts and executes workflow runs.
//
// A run is a state machine in one Postgres row. Each transition increments the row's revision and
// inserts the River job for the next transition, in one transaction. A job whose revision is out of
// date does nothing, so jobs can safely be duplicated or retried.
//
// A step's effect happens before its transition commits, and is repeated after a crash. Everything
// in the effect is derived from committed state, so a repeated event has the same ID and a repeated
// webhook has the same idempotency key.
//
// Only runs with the status "running" count toward a community's concurrency limit. A new or
// resumed run is "pending" until startPending finds a free slot for it. Slots, schedules and the rate of
// steps are shared by person, so that the workflows of a user and of their agents count together.
package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"
	"uuid"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
)

const (
	jobTimeout = webhookTimeout + 5*time.Second
	// rescueAfter is the age at which River assumes that a running job's replica has crashed.
	rescueAfter = jobTimeout + 5*time.Second
	// maxCrashes is the number of panics and crashes in one job after which its run fails.
	maxCrashes = 25
	// retryDelay separates attempts while Postgres or ingest is unavailable.
	retryDelay     = 2 * time.Second
	logInterval    = 10 * time.Second
	cachedVersions = 1024
)

// Config holds the settings that the service's Config documents.
type Config struct {
	MaxConcurrentRuns int
	RunRetention      time.Duration
	WebhookAllow      []string
}

// Deps holds the engine's dependencies. All are required.
type Deps struct {
	DB     *pgxpool.Pool
	Relay  ingestv1.RelayServiceClient
	Budget *budget.Budget
	Notify *notify.Service
	Log    *slog.Logger
	Meter  metric.Meter
	// Yields reports whether this replica should leave the jobs to another.
	Yields func() bool
}

// Engine is one replica of the workflow engine. It is safe for concurrent use.
type Engine struct {
	id       string // of this replica, in River
	cfg      Config
	db       *pgxpool.Pool
	relay    ingestv1.RelayServiceClient
	budget   *budget.Budget
	notify   *notify.Service
	log      *slog.Logger
	metrics  *metrics
	yields   func() bool
	webhooks *http.Client
	versions limit.Cache[string, *workflow.Definition]
	// triggerTime limits each community's share of HandleEvents. A token is one microsecond.
	triggerTime *limit.Shares
	// filterTime limits each person's share of that time. It runs on the clock of the events, so that
	// catching up after an outage does not exhaust it.
	filterTime *limit.Shares
	// eventClocks holds that clock for each community. It does not go back when events are read again.
	eventClocks limit.Cache[tenant.ID, time.Time]
	// connections limits the loads and saves of runs to half of the pool. Triggers, schedules and requests
	// would otherwise queue behind every executing run for each of their statements.
	connections *limit.Shares
	jobs        *river.Client[pgx.Tx]
}

// New returns an Engine without connecting to its dependencies.
func New(cfg Config, deps Deps) (*Engine, error) {
	e := &Engine{
		id: uuid.New().String(), cfg: cfg, db: deps.DB, relay: deps.Relay, budget: deps.Budget, notify: deps.Notify,
		log: telemetry.Sampled(deps.Log, logInterval), yields: deps.Yields,
	}
	e.triggerTime = limit.NewShares(deps.Meter, "workflow.trigger-time",
		limit.Rated(limit.Rate{Per: limit.PerCommunity, PerSecond: triggerTimeRate, Burst: triggerTimeBurst}))
	e.filterTime = limit.NewShares(deps.Meter, "workflow.filter-time",
		limit.Rated(limit.Rate{Per: limit.PerPerson, PerSecond: filterTimeRate, Burst: filterTimeBurst}))
	e.connections = limit.NewShares(deps.Meter, "workflow.run-connections",
		limit.FairQueue(max(int(deps.DB.Config().MaxConns)/2, 1)))
	var err error
	e.webhooks, err = safehttp.New(safehttp.Config{
		Timeout: webhookTimeout, MaxResponseBytes: maxResponseBytes,
		Allow: cfg.WebhookAllow, AllowFlag: "--workflow.webhook-allow",
	})
	if err != nil {
		return nil, err
	}
	if e.versions, err = lru.New[string, *workflow.Definition](cachedVersions); err != nil {
		return nil, err
	}
	if e.eventClocks, err = lru.New[tenant.ID, time.Time](trackedCommunities); err != nil {
		return nil, err
	}
	if e.metrics, err = newMetrics(deps.Meter, deps.DB); err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	if e.jobs, err = e.newJobClient(); err != nil {
		return nil, fmt.Errorf("create job queue: %w", err)
	}
	return e, nil
}

func (e *Engine) newJobClient() (*river.Client[pgx.Tx], error) {
	pollOnly := postgres.IsPooled(e.db) // a transaction pooler does not support LISTEN
	workers := river.NewWorkers()
	river.AddWorker(workers, &advanceWorker{engine: e})
	e.notify.AddWorkers(workers)
	// With notifications, polling finds only the jobs that were snoozed or retried.
	pollInterval := time.Second
	if pollOnly {
		pollInterval = 250 * time.Millisecond
	}
	return river.NewClient(riverpgxv5.New(e.db), &river.Config{
		ID:       e.id,
		Schema:   "workflow",
		Logger:   slog.New(warnOnly{e.log.Handler()}),
		Workers:  workers,
		PollOnly: pollOnly,
		Queues: map[string]river.QueueConfig{
			// One community can occupy at most half of a replica's workers.
			river.QueueDefault: {
				MaxWorkers:    2 * e.cfg.MaxConcurrentRuns,
				FetchCooldown: 2 * time.Millisecond, FetchPollInterval: pollInterval,
			},
			notify.Queue: {
				MaxWorkers: notify.Workers, FetchCooldown: 10 * time.Millisecond, FetchPollInterval: 4 * pollInterval,
			},
		},
		FetchCooldown:               river.FetchCooldownMin, // also throttles notifications of new jobs
		JobTimeout:                  jobTimeout,
		RescueStuckJobsAfter:        rescueAfter,
		MaxAttempts:                 2 * maxCrashes,
		CompletedJobRetentionPeriod: time.Minute,
		ReindexerSchedule:           river.NeverSchedule(), // the service's role does not own the indexes
	})
}

// Run executes jobs until ctx is done, except while the replica yields. It is ready without waiting for Postgres.
func (e *Engine) Run(ctx context.Context, ready func()) error {
	ready()
	defer e.webhooks.CloseIdleConnections()
	defer e.notify.Close()
	for ctx.Err() == nil {
		if err := e.startJobs(ctx); err == nil {
			e.awaitYield(ctx, true)
			_ = e.jobs.Stop(context.WithoutCancel(ctx)) // fails only if its context ends
			<-e.jobs.Stopped()
			e.awaitYield(ctx, false)
		} else if ctx.Err() == nil {
			e.log.WarnContext(ctx, "starting the job queue failed, retrying", slog.Any("error", err))
			lifecycle.Sleep(ctx, retryDelay)
		}
	}
	return nil
}

// awaitYield blocks until Deps.Yields returns want, or ctx is done.
func (e *Engine) awaitYield(ctx context.Context, want bool) {
	for ctx.Err() == nil && e.yields() != want {
		lifecycle.Sleep(ctx, lifecycle.UntilTick(time.Second))
	}
}

func (e *Engine) startJobs(ctx context.Context) error {
	if err := e.db.Ping(ctx); err != nil {
		return err
	}
	return e.jobs.Start(ctx)
}

// Drain stops fetching jobs and waits for the running ones.
func (e *Engine) Drain(ctx context.Context) error {
	return e.jobs.Stop(ctx)
}

// warnOnly drops River's routine progress messages and logs its errors as warnings. River retries
// them all, and the health check reports a lasting outage as one error.
type warnOnly struct{ slog.Handler }

func (h warnOnly) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, slog.LevelWarn)
}

func (h warnOnly) Handle(ctx context.Context, r slog.Record) error {
	r.Level = slog.LevelWarn
	return h.Handler.Handle(ctx, r)
}

// advanceArgs is the job that performs a run's next transition.
type advanceArgs struct {
	Run      uuid.UUID `json:"run"`
	Revision int       `json:"revision"`
}

func (advanceArgs) Kind() string { return "advance" }

type advanceWorker struct {
	river.WorkerDefaults[advanceArgs]
	engine *Engine
}

func (*advanceWorker) NextRetry(*river.Job[advanceArgs]) time.Time { return time.Now().Add(retryDelay) }

// Work snoozes the job after an infrastructure error. A snooze uses no attempt, so an outage of any
// length only delays the run.
func (w *advanceWorker) Work(ctx context.Context, job *river.Job[advanceArgs]) error {
	wait, err := w.engine.advance(ctx, job.Args, job.Attempt)
	switch {
	case errors.Is(err, errStale):
		return nil
	case errors.Is(err, context.Canceled): // shutting down
		return river.JobSnooze(0)
	case err != nil:
		w.engine.metrics.jobErrors.Add(ctx, 1)
		w.engine.log.WarnContext(ctx, "advancing a run failed, retrying",
			slog.String("run", job.Args.Run.String()), slog.Any("error", err))
		return river.JobSnooze(retryDelay)
	case wait > 0:
		return river.JobSnooze(wait)
	}
	return nil
}

var sqlSource = stmt.Query2[uuid.UUID, []byte, string](`
SELECT source FROM workflow.versions WHERE definition = $1 AND version = $2`)

// definition returns a compiled version of the workflow with the given key.
func (e *Engine) definition(ctx context.Context, key uuid.UUID, version []byte) (*workflow.Definition, error) {
	if d, ok := e.versions.Get(string(version)); ok {
		return d, nil
	}
	var source string
	err := sqlSource(key, version).Scan(ctx, e.db, &source)
	if err != nil {
		return nil, fmt.Errorf("read workflow version %x: %w", version, err)
	}
	d, err := workflow.Parse(source)
	if err != nil {
		return nil, fmt.Errorf("parse workflow version %x: %w", version, err)
	}
	e.versions.Add(string(version), d)
	return d, nil
}
