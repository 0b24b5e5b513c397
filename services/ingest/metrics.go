package ingest

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/commit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var (
	secondsBuckets = []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
	batchBuckets   = []float64{1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024}
)

// Values of the kind_class label.
const (
	classRegular = iota
	classReplaceable
	classAddressable
	classEphemeral
	classUnknown // the event could not be read
	classes
)

var classNames = [classes]string{"regular", "replaceable", "addressable", "ephemeral", "unknown"}

func classOf(ve *policy.ValidatedEvent) int {
	if ve == nil {
		return classUnknown
	}
	return classOfKind(ve.Event.Kind)
}

func classOfKind(k nostr.Kind) int {
	switch {
	case k.IsReplaceable():
		return classReplaceable
	case k.IsAddressable():
		return classAddressable
	case k.IsEphemeral():
		return classEphemeral
	}
	return classRegular
}

// metrics holds the instruments, with precomputed attribute sets for the hot path.
type metrics struct {
	events      metric.Int64Counter
	submit      metric.Float64Histogram
	verify      metric.Float64Histogram
	commit      metric.Float64Histogram
	batch       metric.Int64Histogram
	cached      metric.Int64Counter
	unpublished metric.Int64Counter
	imported    metric.Int64Counter
	expired     metric.Int64Counter
	reminders   metric.Int64Counter
	readMarks   metric.Int64Counter
	regrouped   metric.Int64Counter
	scim        metric.Int64Counter
	signIns     metric.Int64Counter
	renewals    metric.Int64Counter
	purged      metric.Int64Counter
	oldEvents   metric.Int64Counter
	oldFiles    metric.Int64Counter
	dropped     metric.Int64Counter
	transfers   metric.Int64Counter
	exported    metric.Int64Counter
	released    metric.Int64Counter
	turns       metric.Int64Counter
	approvals   metric.Int64Counter
	kept        metric.Int64Counter
	modelTokens metric.Int64Counter
	conflicts   metric.Int64Gauge
	holds       metric.Int64Gauge
	damaged     metric.Int64Gauge
	backupAge   metric.Float64Gauge
	sweepLag    metric.Float64Gauge
	promptWait  metric.Float64Gauge
	clockOffset metric.Float64Gauge
	streams     metric.Int64UpDownCounter

	logStats atomic.Pointer[commitlog.Stats] // nil until they are first read

	verdicts [][classes]metric.MeasurementOption // by reason
	outcomes [2]metric.MeasurementOption         // ok, failed
}

func newMetrics(m metric.Meter) (*metrics, error) {
	var errs []error
	counter := func(name, help string) metric.Int64Counter {
		c, err := m.Int64Counter("apiary_ingest_"+name, metric.WithDescription(help))
		errs = append(errs, err)
		return c
	}
	seconds := func(name, help string) metric.Float64Histogram {
		h, err := m.Float64Histogram("apiary_ingest_"+name, metric.WithDescription(help), metric.WithUnit("s"),
			metric.WithExplicitBucketBoundaries(secondsBuckets...))
		errs = append(errs, err)
		return h
	}
	age := func(name, help string) metric.Float64Gauge {
		g, err := m.Float64Gauge("apiary_ingest_"+name, metric.WithDescription(help), metric.WithUnit("s"))
		errs = append(errs, err)
		return g
	}
	x := &metrics{
		events:      counter("events", "Submitted events, by verdict reason and kind class."),
		submit:      seconds("submission_duration", "Time from receiving a submission to its verdict."),
		verify:      seconds("verify_duration", "Time to decode and verify one event."),
		commit:      seconds("commit_duration", "Duration of batch transactions, by outcome."),
		cached:      counter("cached_events", "Events that were authorized from the cache and stored with one statement."),
		unpublished: counter("unpublished_batches", "Commits that could not be announced on NATS."),
		imported:    counter("imported_events", "Events submitted by an import, by outcome."),
		expired:     counter("expired_events", "Events deleted because they expired (NIP-40)."),
		reminders:   counter("reminders", "Due reminders that were published (NIP-ER)."),
		readMarks:   counter("read_marks", "Read positions that moved."),
		regrouped:   counter("group_memberships", "Channel memberships that groups added or removed, by change."),
		scim:        counter("scim_operations", "SCIM operations on users and groups, by reason."),
		signIns:     counter("sign_ins", "Company sign-ins that returned from the provider, by outcome."),
		renewals:    counter("lease_renewals", "Attempts to renew a person's lease at the provider, by outcome."),
		purged:      counter("purged_rows", "Rows purged from deleted communities."),
		oldEvents:   counter("retention_events", "Events deleted by retention policies."),
		oldFiles:    counter("retention_files", "Files deleted by retention policies."),
		dropped:     counter("log_dropped_entries", "Entries that expired before a consumer processed them."),
		transfers:   counter("transfers", "Key replacements, claims, takeovers and approvals of them, by audit action."),
		exported:    counter("hold_exported_events", "Events that exports under a legal hold have returned."),
		released:    counter("hold_released_events", "Held events that were deleted after their legal hold had ended."),
		turns:       counter("agent_turns", "Turns of hosted agents that ended, by outcome."),
		approvals:   counter("agent_approvals", "Approvals of hosted agents that were settled, by status."),
		modelTokens: counter("agent_model_tokens", "Tokens that the harnesses of hosted agents reported."),
		kept:        counter("delegations_kept", "Delegations that people kept, before or after a revocation, by type."),
		backupAge:   age("backup_age", "Age of the latest backup of all communities, or else of the installation."),
		sweepLag:    age("retention_lag", "Age of the oldest unfinished retention sweep."),
		clockOffset: age("clock_offset", "How far the clock of Postgres is ahead of the time by which data is deleted."),
		promptWait:  age("agent_prompt_wait", "Age of the oldest prompt that a running harness has not yet claimed."),
	}
	var err error
	x.batch, err = m.Int64Histogram("apiary_ingest_batch_events", metric.WithDescription("Events in one transaction."),
		metric.WithExplicitBucketBoundaries(batchBuckets...))
	errs = append(errs, err)
	x.conflicts, err = m.Int64Gauge("apiary_ingest_declaration_conflicts",
		metric.WithDescription("Communities that the latest declaration could not make match."))
	errs = append(errs, err)
	x.damaged, err = m.Int64Gauge("apiary_ingest_backup_damaged_objects",
		metric.WithDescription("Missing or corrupt objects that the latest backup found."))
	errs = append(errs, err)
	x.holds, err = m.Int64Gauge("apiary_ingest_legal_holds", metric.WithDescription("Communities under a legal hold."))
	errs = append(errs, err)
	x.streams, err = m.Int64UpDownCounter("apiary_ingest_streams",
		metric.WithDescription("Open Publish streams."))
	errs = append(errs, err)
	errs = append(errs, x.observeLog(m))

	x.verdicts = make([][classes]metric.MeasurementOption, len(commonv1.Reason_name))
	for reason := range x.verdicts {
		for class, name := range classNames {
			x.verdicts[reason][class] = metric.WithAttributeSet(attribute.NewSet(
				attribute.String("reason", fault.Label(fault.Reason(reason))), attribute.String("kind_class", name)))
		}
	}
	for i, name := range []string{"ok", "failed"} {
		x.outcomes[i] = metric.WithAttributeSet(attribute.NewSet(attribute.String("outcome", name)))
	}
	return x, errors.Join(errs...)
}

func (x *metrics) observePublisher(m metric.Meter, publisher *commit.Publisher) error {
	_, err := m.Int64ObservableGauge("apiary_ingest_unannounced_commits",
		metric.WithDescription("Commits that are waiting to be announced on NATS."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(int64(publisher.Pending()))
			return nil
		}))
	return err
}

// observeLog registers the commit log gauges. Ingest exports them so that they remain available
// while a consumer is down.
func (x *metrics) observeLog(m metric.Meter) error {
	var errs []error
	gauge := func(name, help, unit string) metric.Int64ObservableGauge {
		g, err := m.Int64ObservableGauge("apiary_ingest_log_"+name, metric.WithDescription(help), metric.WithUnit(unit))
		errs = append(errs, err)
		return g
	}
	size := gauge("size", "Size on disk of the log's short-lived entries.", "By")
	lag := gauge("consumer_lag", "Age of the oldest unprocessed entry, by consumer.", "s")
	dead := gauge("dead_letters", "Messages that could not be processed, by consumer.", "")
	purges := gauge("pending_purges", "Unacknowledged community deletions and vanish requests, by consumer.", "")
	_, err := m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		stats := x.logStats.Load()
		if stats == nil {
			return nil
		}
		o.ObserveInt64(size, stats.Bytes)
		for _, c := range stats.Consumers {
			consumer := metric.WithAttributes(attribute.String("consumer", c.Name))
			o.ObserveInt64(lag, int64(c.Lag/time.Second), consumer)
			o.ObserveInt64(dead, c.DeadLetters, consumer)
			o.ObserveInt64(purges, c.PendingPurges, consumer)
		}
		return nil
	}, size, lag, dead, purges)
	return errors.Join(append(errs, err)...)
}

// consumers returns the latest progress of the commit log consumers.
func (x *metrics) consumers() (list []*statusv1.Consumer) {
	if stats := x.logStats.Load(); stats != nil {
		for _, c := range stats.Consumers {
			list = append(list, &statusv1.Consumer{
				Name: c.Name, LagSeconds: c.Lag.Seconds(), DeadLetters: uint32(c.DeadLetters),
			})
		}
	}
	return list
}

func (x *metrics) recordVerdict(ctx context.Context, ve *policy.ValidatedEvent, v policy.Verdict, took time.Duration) {
	if reason := int(v.Reason); reason >= 0 && reason < len(x.verdicts) {
		x.events.Add(ctx, 1, x.verdicts[reason][classOf(ve)])
	}
	x.submit.Record(ctx, took.Seconds())
}

func (x *metrics) recordCommit(ctx context.Context, events int, took time.Duration, failed bool) {
	outcome := 0
	if failed {
		outcome = 1
	}
	x.commit.Record(ctx, took.Seconds(), x.outcomes[outcome])
	x.batch.Record(ctx, int64(events))
}

func (x *metrics) recordGroupSync(ctx context.Context, added, removed int) {
	x.regrouped.Add(ctx, int64(added), metric.WithAttributes(attribute.String("change", "added")))
	x.regrouped.Add(ctx, int64(removed), metric.WithAttributes(attribute.String("change", "removed")))
}

func (x *metrics) recordTransfer(ctx context.Context, action audit.Action) {
	x.transfers.Add(ctx, 1, metric.WithAttributes(attribute.String("action", string(action))))
}

func (x *metrics) recordHoldExport(ctx context.Context, records int) {
	x.exported.Add(ctx, int64(records))
}

func (x *metrics) recordSCIM(ctx context.Context, reason fault.Reason) {
	x.scim.Add(ctx, 1, metric.WithAttributes(attribute.String("reason", fault.Label(reason))))
}
