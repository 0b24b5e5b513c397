package audit

import (
	"context"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/auditlog"
	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/panics"
	"github.com/apiary-relay/apiary/pkg/tenant"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

const (
	// maxParallelAppends is the number of logs that one batch extends concurrently.
	maxParallelAppends = 4
	// appendTimeout limits appending one batch to one log.
	appendTimeout = 30 * time.Second
	// maxAccessID is the maximum length of AccessRecord.id, in bytes.
	maxAccessID = 64
)

// batch groups records by log.
type batch map[tenant.ID][]store.Record

// add adds r to its community's log. Changes to a community itself also go to the relay-wide log,
// which outlives the community.
func (b batch) add(r store.Record) {
	community := tenant.ID(r.GetCommunity())
	b[community] = append(b[community], r)
	if community != store.RelayLog && strings.HasPrefix(r.GetAction(), "community.") {
		r.AuditRecord = &busv1.AuditRecord{
			Action: r.GetAction(), Actor: r.GetActor(), Details: r.GetDetails(),
			ObjectType: "community", ObjectId: strconv.FormatInt(r.GetCommunity(), 10),
		}
		b[store.RelayLog] = append(b[store.RelayLog], r)
	}
}

// appendAll extends the logs concurrently and returns the errors by record key. It discards the
// records of deleted communities.
func (s *Service) appendAll(ctx context.Context, b batch) map[string]error {
	var (
		group  errgroup.Group
		mu     sync.Mutex
		failed = map[string]error{}
	)
	group.SetLimit(maxParallelAppends)
	for community, records := range b {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, appendTimeout)
			defer cancel()
			err := panics.Catch(ctx, s.log, func() error { return s.store.Append(ctx, community, records...) })
			if err != nil && !errors.Is(err, store.ErrNotFound) {
				mu.Lock()
				defer mu.Unlock()
				for _, r := range records {
					failed[r.Key] = err
				}
			}
			return nil
		})
	}
	_ = group.Wait() // the errors are in failed
	return failed
}

// appendOrFail is like appendAll for callers that can only retry the whole batch. It drops the
// records of corrupt logs, because retrying them would block all other logs.
func (s *Service) appendOrFail(ctx context.Context, b batch) error {
	for _, err := range s.appendAll(ctx, b) {
		if !errors.Is(err, store.ErrCorrupt) {
			return err
		}
	}
	return nil
}

// consume appends messages from the commit log. A failing log delays only its own messages.
func (s *Service) consume(ctx context.Context, messages []*commitlog.Message) error {
	b := batch{}
	for _, m := range messages {
		record := m.Audit
		if h := m.Envelope.GetHeader(); h != nil && kind.Of(nostr.Kind(h.GetKind())).Audited {
			record = &busv1.AuditRecord{
				Community: h.GetCommunity(), Action: auditlog.EventCreated, Actor: h.GetPubkey(),
				ObjectType: "event", ObjectId: hex.EncodeToString(h.GetId()), Channel: h.GetChannel(),
				Details: map[string]string{"kind": strconv.Itoa(int(h.GetKind()))},
			}
		}
		if record != nil {
			b.add(store.Record{AuditRecord: record, Key: m.Key, Time: m.Time})
		}
	}
	failed := s.appendAll(ctx, b)
	for _, m := range messages {
		if err := failed[m.Key]; err != nil {
			m.Retry(err)
		}
	}
	s.metrics.lag.Record(ctx, time.Since(messages[0].Time).Seconds())
	return nil
}

// purge deletes the log of a deleted community. A vanished user's entries stay, because removing
// them would break the chain and let users erase the record of their own actions.
func (s *Service) purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	if p.PubKey != nil {
		return true, nil
	}
	return s.store.Purge(ctx, p.Community)
}

// recordGap marks every log as incomplete, because the communities of expired batches are unknown.
func (s *Service) recordGap(ctx context.Context, _ int64) error {
	communities, err := s.store.Communities(ctx)
	if err != nil {
		return err
	}
	b := batch{}
	for _, community := range communities {
		b[community] = []store.Record{store.NewRecord(auditlog.LogGap, nil)}
	}
	return s.appendOrFail(ctx, b)
}

var accessActions = map[auditv1.Outcome]string{
	auditv1.Outcome_OUTCOME_SUCCEEDED:    "auth.succeeded",
	auditv1.Outcome_OUTCOME_FAILED:       "auth.failed",
	auditv1.Outcome_OUTCOME_DENIED:       "auth.denied",
	auditv1.Outcome_OUTCOME_RATE_LIMITED: "rate_limit.exceeded",
}

// RecordAccess implements auditv1.AuditServiceServer.
func (s *Service) RecordAccess(
	ctx context.Context, req *auditv1.RecordAccessRequest,
) (*auditv1.RecordAccessResponse, error) {
	b := batch{}
	for _, r := range req.GetRecords() {
		record := &busv1.AuditRecord{
			Community: r.GetCommunity(), Action: accessActions[r.GetOutcome()], Actor: r.GetActor(),
			Details: map[string]string{"transport": r.GetTransport(), "count": strconv.FormatInt(r.GetCount(), 10)},
		}
		if record.GetAction() == "" || r.GetId() == "" || len(r.GetId()) > maxAccessID || !r.GetTime().IsValid() {
			return nil, fault.New(fault.Invalid, "an access record needs a valid id, outcome and time")
		}
		if r.GetNetwork() != "" {
			record.ObjectType = "network"
			record.ObjectId = r.GetNetwork()
		}
		// The prefix keeps a gateway from suppressing a commit log record by using its key.
		b.add(store.Record{AuditRecord: record, Key: "access." + r.GetId(), Time: r.GetTime().AsTime()})
	}
	if err := s.appendOrFail(ctx, b); err != nil {
		return nil, fault.Wrap(fault.Overloaded, "", err)
	}
	return &auditv1.RecordAccessResponse{}, nil
}
