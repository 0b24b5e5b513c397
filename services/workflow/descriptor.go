// Package workflow is the service that runs workflows. It starts runs from committed events,
// schedules and incoming webhooks, executes their steps as durable jobs, and serves their history.
// It also posts the messages of incoming webhooks that belong to no workflow, and sends notifications
// by Web Push and email.
//
// Ingest executes the commands that save, trigger and approve workflows. The language is in
// pkg/model/workflow.
package workflow

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/boot/database"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
	"github.com/apiary-relay/apiary/services/workflow/internal/engine"
	"github.com/apiary-relay/apiary/services/workflow/internal/incoming"
	"github.com/apiary-relay/apiary/services/workflow/internal/mailer"
	"github.com/apiary-relay/apiary/services/workflow/internal/notify"
	"github.com/apiary-relay/apiary/services/workflow/internal/routes"
)

// Role is the service's database role.
const Role = "apiary_workflow"

// linger is the least time between two batches of a community that has no backlog. Without it, the
// consumer runs more statements per message than ingest does. An event that a workflow may answer ends the wait.
const linger = 250 * time.Millisecond

// Describe returns the descriptor of the service. cfg is read when the service is constructed.
func Describe(cfg *Config) boot.Descriptor {
	return boot.Descriptor{
		Name:     "workflow",
		Summary:  "Runs workflows and webhooks, and sends notifications.",
		Config:   cfg,
		Database: boot.Database{Role: Role},
		Peers:    []string{"ingest"},
		Prefers:  []string{"ingest"},
		NATS: bus.Permissions{
			Publish: []string{subject.Usage}, Subscribe: []string{subject.Committed, subject.Usage},
		},
		Stats: clusterstatus.Stats{
			clusterstatus.Processed: "apiary_workflow_runs_total",
			clusterstatus.Backlog:   "apiary_workflow_unfinished_runs",
		},
		New: func(env *boot.Env) (lifecycle.Service, error) { return newService(*cfg, env) },
	}
}

type service struct {
	*lifecycle.Group
	http.Handler
}

func newService(cfg Config, env *boot.Env) (lifecycle.Service, error) {
	db := database.Pool(env)
	relay := ingestv1.NewRelayServiceClient(env.Peers["ingest"])
	smtp, err := cfg.mailer()
	if err != nil {
		return nil, err
	}
	if smtp != nil {
		env.Status.Probes["smtp"] = probeSMTP(smtp)
		env.Status.SendEmail = smtp.SendTest
	}
	env.Status.Probes["outgoing"] = clusterstatus.ProbeProxies
	env.Status.Settings["workflow.smtp-from"] = cfg.SMTPFrom
	notifier, err := notify.New(notify.Config{PushAllow: cfg.PushAllow}, notify.Deps{
		DB: db, Identities: ingestv1.NewIdentityServiceClient(env.Peers["ingest"]), Mailer: smtp,
		Relay: ingestv1.NewRelayServiceClient(env.Peers["ingest"]), Log: env.Log, Meter: env.Meter,
	})
	if err != nil {
		return nil, err
	}
	events := budget.New(env.Meter)
	eng, err := engine.New(engine.Config{
		MaxConcurrentRuns: cfg.MaxConcurrentRuns, RunRetention: cfg.RunRetention, WebhookAllow: cfg.WebhookAllow,
	}, engine.Deps{
		DB: db, Relay: relay, Budget: events, Notify: notifier, Log: env.Log, Meter: env.Meter, Yields: env.Replicas.Yields,
	})
	if err != nil {
		return nil, err
	}
	webhooks, err := incoming.New(db, relay, events, env.Meter)
	if err != nil {
		return nil, err
	}
	group := lifecycle.NewGroup(lifecycle.Config{Log: env.Log})
	group.Add("usage", lifecycle.Background(func(ctx context.Context) {
		notifier.InitMetrics(ctx)
		events.Run(ctx, env.Bus, env.Log)
	}))
	group.Add("jobs", eng)
	group.Add("maintenance", lifecycle.Background(func(ctx context.Context) {
		resetter := &clock.Resetter{DB: db, Log: env.Log, Resets: slices.Concat(eng.Resets(), notify.Resets())}
		jobs := env.Replicas.Divide(
			resetter.Job(),
			// Tick does nothing except on River's leader.
			lifecycle.Job{Name: "schedules", Local: true, Interval: engine.TickInterval, Step: lifecycle.Once(eng.Tick)},
			pruneJob(env, "old-runs", eng.Prune),
			pruneJob(env, "old-webhook-requests", webhooks.Prune),
			pruneJob(env, "old-notifications", notifier.Prune),
		)
		lifecycle.RunJobs(ctx, "workflow", env.Log, env.Meter, jobs...)
	}))
	group.Add("triggers", &commitlog.Consumer{
		Name: "workflow", DB: db, Bus: env.Bus, Replicas: env.Replicas, Log: env.Log, Tracer: env.Tracer, Linger: linger,
		Triggers: true, Kinds: engine.EventKinds(), Handle: eng.HandleEvents,
		Purge: purgeAll(webhooks.Purge, notifier.Purge, eng.Purge),
	})
	handler, err := routes.New(eng, webhooks, notifier, env.Log, env.Meter)
	return service{group, handler}, err
}

type pruneFunc = func(context.Context, *slog.Logger, clock.Time) (more bool, err error)

// pruneJob returns a job that calls prune with the confirmed time.
func pruneJob(env *boot.Env, name string, prune pruneFunc) lifecycle.Job {
	step := func(ctx context.Context) (bool, error) {
		now, err := clock.Now(ctx, database.Pool(env))
		if err != nil {
			return false, err
		}
		return prune(ctx, env.Log, now)
	}
	return lifecycle.Job{Name: name, Interval: 10 * time.Minute, Retry: time.Minute, Step: lifecycle.Paced(step)}
}

type purgeFunc = func(context.Context, commitlog.Purge) (done bool, err error)

// purgeAll returns a purge that finishes one of purges after another.
func purgeAll(purges ...purgeFunc) purgeFunc {
	return func(ctx context.Context, p commitlog.Purge) (bool, error) {
		for _, purge := range purges {
			if done, err := purge(ctx, p); !done || err != nil {
				return false, err
			}
		}
		return true, nil
	}
}

func probeSMTP(m *mailer.Mailer) clusterstatus.Probe {
	return func(ctx context.Context) (findings []*clusterstatus.Finding, _ error) {
		if err := m.Probe(ctx); err != nil {
			findings = append(findings, clusterstatus.Error("cannot log in to the SMTP server: "+err.Error(),
				"Check the scheme, port and credentials in --workflow.smtp-url, and that workflow may connect to the server."))
		}
		return findings, nil
	}
}
