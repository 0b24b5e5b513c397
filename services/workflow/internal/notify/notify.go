// Package notify tells users about messages and due reminders while they are away, by Web Push and
// email (ADR 92).
//
// The commit log consumer queues a route job for each batch of messages. That job finds
// the recipients, and queues a push job per device and a digest job per address. Jobs name messages
// by ID. The text, the recipient's access, read position and preferences are read just before
// sending. A job can repeat after a crash, and then sends the same tag or Message-ID.
//
// Jobs have their own River queue. Calls to providers occupy only part of its workers.
package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/mailer"
)

const (
	// Queue is the River queue of the jobs.
	Queue = "background"
	// Workers is the number of workers that Queue needs on each replica.
	Workers = maxSends + 16

	// River runs lower numbers first.
	directPriority = 2
	bulkPriority   = 3
	lowPriority    = 4

	// maxCrashes is the number of panics and crashes after which a job is discarded.
	maxCrashes = 25
	// maxQueries is the number of database connections that a replica's jobs use at a time.
	maxQueries = 3
	// retryDelay separates attempts while Postgres is unavailable.
	retryDelay  = 2 * time.Second
	logInterval = 10 * time.Second
	// recordTimeout limits the statement that records a send, which must run even during shutdown.
	recordTimeout = 3 * time.Second
)

// Config holds the settings that the service's Config documents.
type Config struct {
	PushAllow []string
}

// Deps holds the service's dependencies.
type Deps struct {
	DB         *pgxpool.Pool
	Identities ingestv1.IdentityServiceClient
	Relay      ingestv1.RelayServiceClient
	// Mailer is nil if email is not configured.
	Mailer *mailer.Mailer
	Log    *slog.Logger
	Meter  metric.Meter
}

// Service is one replica's share of the work. It is safe for concurrent use.
type Service struct {
	cfg      Config
	db       *pgxpool.Pool
	ingest   ingestv1.IdentityServiceClient
	relay    ingestv1.RelayServiceClient
	mailer   *mailer.Mailer
	log      *slog.Logger
	outcomes metric.Int64Counter
	client   *http.Client
	jobs     *river.Client[pgx.Tx] // only inserts
	queries  *limit.Shares
	routes   *limit.Shares
	sends    *limit.Shares
	budgets  *budgets
	pairs    *limit.Shares
}

// New returns a Service without connecting to its dependencies.
func New(cfg Config, deps Deps) (s *Service, err error) {
	s = &Service{
		cfg: cfg, db: deps.DB, ingest: deps.Identities, relay: deps.Relay, mailer: deps.Mailer,
		log: telemetry.Sampled(deps.Log, logInterval), budgets: newBudgets(deps.Meter),
		sends:   limit.NewShares(deps.Meter, "workflow.sends", sendPolicy),
		queries: limit.NewShares(deps.Meter, "workflow.notification-connections", limit.FairQueue(maxQueries)),
		routes: limit.NewShares(deps.Meter, "workflow.routing",
			limit.Capped(limit.Cap{Per: limit.PerCommunity, Max: maxCommunityRoutes})),
		pairs: limit.NewShares(deps.Meter, "workflow.notification-pairs",
			limit.Rated(limit.Rate{Per: perPair, PerSecond: pairRate, Burst: pairBurst})),
	}
	s.client, err = safehttp.New(safehttp.Config{
		Timeout: pushTimeout, MaxResponseBytes: 4 << 10,
		Allow: cfg.PushAllow, AllowFlag: "--workflow.push-allow", VendorDomains: pushDomains,
	})
	if err != nil {
		return nil, err
	}
	s.outcomes, err = deps.Meter.Int64Counter("apiary_workflow_notifications", metric.WithUnit("{notification}"),
		metric.WithDescription("Attempts to notify a user, by transport and outcome."))
	if err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	s.jobs, err = river.NewClient(riverpgxv5.New(s.db), &river.Config{
		Schema: "workflow", Logger: s.log, MaxAttempts: maxCrashes,
		FetchCooldown: river.FetchCooldownMin, // also throttles notifications of new jobs
	})
	if err != nil {
		return nil, fmt.Errorf("create job queue: %w", err)
	}
	return s, nil
}

// InitMetrics exports the series that the dashboard needs before the first notification.
func (s *Service) InitMetrics(ctx context.Context) {
	s.outcomes.Add(ctx, 0, labels(viaPush, outcomeSent))
}

// Close closes idle connections to push services.
func (s *Service) Close() { s.client.CloseIdleConnections() }

// AddWorkers registers the service's jobs.
func (s *Service) AddWorkers(workers *river.Workers) {
	river.AddWorker(workers, &worker[routeArgs]{service: s, work: s.route})
	river.AddWorker(workers, &worker[pushArgs]{service: s, work: s.push})
	river.AddWorker(workers, &worker[digestArgs]{service: s, work: s.digest, timeout: mailLease})
	river.AddWorker(workers, &worker[codeArgs]{service: s, work: s.sendCode, timeout: mailLease})
}

// worker runs a job until work returns neither an error nor a time to wait. A snooze uses no attempt,
// so each job must end by itself once its message or code has expired.
type worker[Args river.JobArgs] struct {
	river.WorkerDefaults[Args]
	service *Service
	work    func(context.Context, Args) (wait time.Duration, err error)
	// timeout is 0 for the queue's default. River does not run a job again before it has passed.
	timeout time.Duration
}

func (w *worker[Args]) Timeout(*river.Job[Args]) time.Duration { return w.timeout }

func (*worker[Args]) NextRetry(*river.Job[Args]) time.Time { return time.Now().Add(retryDelay) }

func (w *worker[Args]) Work(ctx context.Context, job *river.Job[Args]) error {
	wait, err := w.work(ctx, job.Args)
	switch {
	case errors.Is(err, pgx.ErrNoRows): // the job's message, device or address is gone
		return nil
	case errors.Is(err, errBusy):
		return river.JobSnooze(busyDelay(job.Metadata))
	case errors.Is(err, context.Canceled): // shutting down
		return river.JobSnooze(0)
	case err != nil:
		w.service.log.WarnContext(ctx, "notification job failed, retrying",
			slog.String("job", job.Kind), slog.Any("error", err))
		return river.JobSnooze(retryDelay)
	case wait > 0:
		return river.JobSnooze(wait)
	}
	return nil
}

// errBusy means that a job got no slot for its call to a provider.
var errBusy = errors.New("no send slot is free")

// busyDelay grows with a job's snoozes, to about two minutes. The jobs that wait for a provider that
// hangs would otherwise keep Postgres busy.
func busyDelay(metadata []byte) time.Duration {
	var job struct{ Snoozes uint }
	_ = json.Unmarshal(metadata, &job) // River writes it
	delay := time.Second << min(job.Snoozes, 6)
	return delay + rand.N(delay) //nolint:gosec // not a secret
}

// withDB calls fn in one of the jobs' database slots, which rotate among communities.
func (s *Service) withDB(ctx context.Context, community tenant.ID, fn func() error) error {
	slot, err := s.queries.Acquire(ctx, limit.QuotaOwner{Community: community}, 1)
	if err != nil {
		return err
	}
	defer slot.Release()
	return fn()
}

// record runs the statement that records the result of a send. Its first argument is community.
func (s *Service) record(ctx context.Context, community tenant.ID, statement stmt.Command) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	return s.withDB(ctx, community, func() error {
		_, err := statement.Exec(ctx, s.db)
		return err
	})
}

// Values of the metric's labels.
const (
	viaPush  = "push"
	viaEmail = "email"

	outcomeSent = "sent"
	// outcomeFailed is a provider's error that is retried.
	outcomeFailed = "failed"
	// outcomeRejected is a provider's final refusal.
	outcomeRejected = "rejected"
	// outcomeGone is a device that was deleted.
	outcomeGone = "gone"
	// outcomeSkipped is a notification that the rules or the user's preferences suppressed.
	outcomeSkipped = "skipped"
	// outcomeLimited is a message or a recipient that exceeded a budget. Its transport is "any".
	outcomeLimited = "limited"
)

func (s *Service) count(ctx context.Context, transport, outcome string) {
	s.outcomes.Add(ctx, 1, labels(transport, outcome))
}

func labels(transport, outcome string) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("transport", transport), attribute.String("outcome", outcome))
}
