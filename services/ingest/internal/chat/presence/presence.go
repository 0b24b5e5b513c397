package presence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

const (
	// syncTimeout is how long it may take to catch up with the bucket.
	syncTimeout = 2 * time.Second
	// announceTimeout limits how long recording a status can delay the client's OK.
	announceTimeout = 2 * time.Second
	// maxInFlight limits one call's unacknowledged writes, to leave NATS capacity for events.
	maxInFlight = 32
	// Expiry is checked sweepsPerTTL times per TTL, and at least every maxSweepInterval.
	sweepsPerTTL     = 8
	maxSweepInterval = time.Second
)

// Bus is the subset of *bus.Bus that this package uses.
type Bus interface {
	PutKey(ctx context.Context, bucket, key string, value []byte) (*bus.Future, error)
	UpdateKey(ctx context.Context, bucket, key string, value []byte, revision uint64) (*bus.Future, error)
	DeleteKey(ctx context.Context, bucket, key string) (*bus.Future, error)
	BucketState(ctx context.Context, bucket string, since time.Time) (bus.State, error)
	Watch(ctx context.Context, bucket string, f bus.Watcher) error
	Notify(ctx context.Context, subject string, payload []byte) error
}

// StateReader is the subset of *events.Store that this package uses.
type StateReader interface {
	// ReadState reads the ACL versions for the headers of offline events.
	ReadState(ctx context.Context, validated []*policy.ValidatedEvent) (*policy.State, error)
	OwnedAgents(ctx context.Context, community tenant.ID, owner nostr.PubKey, keys []nostr.PubKey) ([]nostr.PubKey, error)
}

// Config configures a Service.
type Config struct {
	// TTL is the lifetime of a record that is not refreshed. It must match the bucket's TTL.
	TTL time.Duration
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Bus   Bus
	Store StateReader
	// Key is the relay key. If it is nil, GetPresence fails and departures are not published.
	Key *nostr.SecretKey
	// KeyCurrent, if set, fails while Key must not sign.
	KeyCurrent func() error
	// Now timestamps announcements and signed events.
	Now func() time.Time
	// Log should be sampled, because an outage fails every call.
	Log *slog.Logger
	// Meter may be nil.
	Meter metric.Meter
}

// Service implements ingestv1.PresenceServiceServer and lifecycle.Service. It is safe for
// concurrent use.
type Service struct {
	ingestv1.UnimplementedPresenceServiceServer
	cfg Config
	Deps
	signers *semaphore.Weighted
	// lastDeparture holds created_at of each user's recent offline event. It is owned by publishLoop.
	lastDeparture map[userKey]int64

	mu       sync.Mutex
	registry *registry
	// revision is the last revision applied in the registry's epoch.
	revision uint64
	// changed is closed when revision changes. It is nil if there are no waiters.
	changed chan struct{}
	// departures is the queue for publishLoop, and wake signals additions to it.
	departures []departure
	wake       chan struct{}
}

// New returns a Service. Requests fail until Run is called.
func New(cfg Config, deps Deps) *Service {
	return &Service{
		cfg: cfg, Deps: deps, signers: semaphore.NewWeighted(int64(runtime.GOMAXPROCS(0))),
		registry: newRegistry(), lastDeparture: make(map[userKey]int64), wake: make(chan struct{}, 1),
	}
}

// Run maintains the presence state until ctx is done.
func (s *Service) Run(ctx context.Context, ready func()) error {
	ready()
	var wg sync.WaitGroup
	wg.Go(func() {
		lifecycle.RunJobs(ctx, "ingest", s.Log, s.Meter, lifecycle.Job{
			Name: "presence", Interval: min(s.cfg.TTL/sweepsPerTTL, maxSweepInterval), Step: lifecycle.Once(s.sweep),
		})
	})
	wg.Go(func() { s.publishLoop(ctx) })
	err := s.Bus.Watch(ctx, subject.BucketPresence, bus.Watcher{TTL: s.cfg.TTL, Begin: s.begin, Each: func(e bus.Entry) {
		s.apply(ctx, e)
	}})
	wg.Wait()
	if ctx.Err() == nil {
		return fmt.Errorf("watch presence bucket: %w", err)
	}
	return nil
}

// begin resets the revision when the watch starts or restarts.
func (s *Service) begin(epoch uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.registry.epoch = epoch
	s.setRevisionLocked(0)
}

// apply applies a bucket entry to the registry.
func (s *Service) apply(ctx context.Context, e bus.Entry) {
	community, pubkey, gateway, err := subject.ParsePresenceKey(e.Key)
	var record busv1.PresenceRecord
	if err == nil {
		err = proto.Unmarshal(e.Value, &record)
	}
	if err != nil && e.Key != "" && !strings.HasPrefix(e.Key, subject.DeparturePrefix) {
		s.Log.LogAttrs(ctx, slog.LevelWarn, "ignoring malformed presence record", slog.Any("error", err))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.setRevisionLocked(e.Revision)
	k := userKey{community: community, pubkey: pubkey}
	switch {
	case err != nil:
	case !e.Deleted:
		s.registry.record(k, gateway, &record, e.Revision, time.Now())
	default:
		if d, ok := s.registry.remove(k, gateway, e.Revision, time.Now()); ok {
			s.queueDepartureLocked(d)
		}
	}
}

// setRevisionLocked updates the revision and wakes waiters. s.mu must be held.
func (s *Service) setRevisionLocked(revision uint64) {
	s.revision = revision
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// sync waits until the registry has caught up with the bucket, then expires old records. Expiry
// must come second, because an unapplied entry may refresh a record. Errors are fault.Overloaded.
func (s *Service) sync(ctx context.Context) error {
	startedAt := time.Now()
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	state, err := s.Bus.BucketState(ctx, subject.BucketPresence, startedAt)
	if err != nil {
		return fault.Wrap(fault.Overloaded, msgUnavailable, err)
	}
	for {
		s.mu.Lock()
		// An empty bucket has nothing left to deliver, even if its entries expired unseen.
		if s.registry.epoch == state.Epoch && (s.revision >= state.LastSeq || state.Messages == 0) {
			for _, d := range s.registry.expire(startedAt.Add(-s.cfg.TTL)) {
				s.queueDepartureLocked(d)
			}
			s.mu.Unlock()
			return nil
		}
		if s.changed == nil {
			s.changed = make(chan struct{})
		}
		changed := s.changed
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return fault.Wrap(fault.Overloaded, msgUnavailable, context.Cause(ctx))
		}
	}
}

const msgUnavailable = "presence is temporarily unavailable, try again"

// sweep calls sync if a record appears to have expired.
func (s *Service) sweep(ctx context.Context) error {
	s.mu.Lock()
	due := s.registry.hasExpired(time.Now().Add(-s.cfg.TTL))
	s.mu.Unlock()
	if !due {
		return nil
	}
	return s.sync(ctx)
}

// Announce records the statuses of accepted presence events. It only logs failures, because the
// events have already been published.
func (s *Service) Announce(ctx context.Context, announcements []*policy.ValidatedEvent) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	writes := make([]write, 0, len(announcements))
	for _, c := range announcements {
		status := parseStatus(c.Event.Content)
		if status == "" || c.Gateway == "" {
			continue
		}
		for _, key := range s.subjects(ctx, c) {
			k := userKey{community: c.Community, pubkey: key}
			s.mu.Lock()
			_, last := s.registry.status(k)
			s.mu.Unlock()
			writes = append(writes, write{key: k, gateway: c.Gateway, record: &busv1.PresenceRecord{
				// Supersede the previous announcement even if replica clocks differ.
				Status: status, AnnouncedAt: max(s.Now().UnixMilli(), last+1),
			}})
		}
	}
	err := s.write(ctx, writes)
	if err != nil {
		s.Log.LogAttrs(ctx, slog.LevelWarn, "failed to record presence", slog.Any("error", err))
	}
	s.tellGateways(ctx, writes, err == nil)
}

// subjects returns the keys whose status an announcement sets.
func (s *Service) subjects(ctx context.Context, c *policy.ValidatedEvent) []nostr.PubKey {
	if len(c.PresentAgents) == 0 {
		return []nostr.PubKey{c.Event.PubKey}
	}
	owned, err := s.Store.OwnedAgents(ctx, c.Community, c.Event.PubKey, c.PresentAgents)
	if err != nil {
		s.Log.LogAttrs(ctx, slog.LevelWarn, "failed to record presence", slog.Any("error", err))
	}
	return owned
}

// tellGateways keeps gateways from taking a user's previous status for a repeat. If writes may have
// failed, it names no status, so that the next heartbeat records one.
func (s *Service) tellGateways(ctx context.Context, writes []write, recorded bool) {
	if len(writes) == 0 {
		return
	}
	message := &ingestv1.Announcements{}
	for _, w := range writes {
		a := w.key.announcement("", w.record.GetAnnouncedAt())
		if recorded {
			a.Status = w.record.GetStatus()
		}
		message.Announcements = append(message.Announcements, a)
	}
	if payload, err := proto.Marshal(message); err == nil {
		_ = s.Bus.Notify(ctx, subject.Presence, payload) // each gateway's next report makes up for a loss
	}
}

// Purge deletes all records of a deleted community.
func (s *Service) Purge(ctx context.Context, community tenant.ID) error {
	if err := s.sync(ctx); err != nil {
		return err
	}
	var writes []write
	s.mu.Lock()
	for k, u := range s.registry.users {
		if k.community != community {
			continue
		}
		for gateway := range u.sessions {
			writes = append(writes, write{key: k, gateway: gateway})
		}
	}
	s.mu.Unlock()
	return s.write(ctx, writes)
}

// write is a pending bucket write. A nil record deletes the key.
type write struct {
	key     userKey
	gateway string
	record  *busv1.PresenceRecord
	// expected, if set, makes the write conditional on the key's current revision.
	expected *uint64
	// report is the cause of a conditional write.
	report sessionReport
	// conflict is set by Service.write if the revision did not match.
	conflict bool
}

// write applies writes in order and waits for them. It returns bus.ErrRevision if conflicts were
// the only failures.
func (s *Service) write(ctx context.Context, writes []write) error {
	var conflict error
	for len(writes) > 0 {
		chunk := writes[:min(len(writes), maxInFlight)]
		writes = writes[len(chunk):]
		futures := make([]*bus.Future, len(chunk))
		var errs []error
		for i, w := range chunk {
			f, err := s.startWrite(ctx, w)
			futures[i] = f
			errs = append(errs, err)
		}
		for i, f := range futures {
			if f == nil {
				continue
			}
			_, err := f.Wait(ctx)
			if errors.Is(err, bus.ErrRevision) {
				chunk[i].conflict = true
				conflict = err
				err = nil
			}
			errs = append(errs, err)
		}
		if err := errors.Join(errs...); err != nil {
			return fmt.Errorf("write presence records: %w", err)
		}
	}
	if conflict != nil {
		return fmt.Errorf("write presence records: %w", conflict)
	}
	return nil
}

func (s *Service) startWrite(ctx context.Context, w write) (*bus.Future, error) {
	key := subject.PresenceKey(w.key.community, w.key.pubkey, w.gateway)
	if w.record == nil {
		return s.Bus.DeleteKey(ctx, subject.BucketPresence, key)
	}
	value, err := proto.Marshal(w.record)
	if err != nil {
		return nil, err
	}
	if w.expected != nil {
		return s.Bus.UpdateKey(ctx, subject.BucketPresence, key, value, *w.expected)
	}
	return s.Bus.PutKey(ctx, subject.BucketPresence, key, value)
}
