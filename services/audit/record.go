package audit

import (
	"context"
	"encoding/hex"
	"errors"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk/auditlog"
	auditv1 "github.com/apiary-relay/apiary/proto/gen/apiary/audit/v1"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

const (
	// maxParallelAppends is the number of logs that one request extends concurrently.
	maxParallelAppends = 4
	// appendTimeout limits appending one batch to one log.
	appendTimeout = 30 * time.Second
	// maxAccessID is the maximum length of AccessRecord.id, in bytes.
	maxAccessID = 64
)

// appendAll extends several logs concurrently. It drops the records of deleted communities, and those
// of corrupt logs, because the caller can only retry all records and would block the other logs.
func (s *Service) appendAll(ctx context.Context, byLog map[tenant.ID][]store.Record) error {
	var group errgroup.Group
	group.SetLimit(maxParallelAppends)
	for community, records := range byLog {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, appendTimeout)
			defer cancel()
			err := lifecycle.CatchPanic(ctx, s.log, func() error { return s.store.Append(ctx, community, records...) })
			if errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrCorrupt) {
				return nil
			}
			return err
		})
	}
	return group.Wait()
}

// consume appends a batch from the commit log. Changes to a community itself also go to the
// relay-wide log, which outlives the community.
func (s *Service) consume(ctx context.Context, b *commitlog.Batch) error {
	var records, forward []store.Record
	created := map[*busv1.AuditRecord][]byte{}
	if b.Gap {
		records = append(records, store.NewRecord(auditlog.LogGap, nil))
	}
	for _, m := range b.Messages {
		record := m.Audit
		if h := m.Envelope.GetHeader(); h != nil && kind.Of(nostr.Kind(h.GetKind())).Audited {
			record = &busv1.AuditRecord{
				Action: auditlog.EventCreated, Actor: h.GetPubkey(),
				ObjectType: "event", ObjectId: hex.EncodeToString(h.GetId()), Channel: h.GetChannel(),
				Details: map[string]string{"kind": strconv.Itoa(int(h.GetKind()))},
			}
			commitlog.Attribute(record, m.Origin)
			created[record] = m.Envelope.GetRaw()
		}
		if record == nil {
			continue
		}
		records = append(records, store.Record{AuditRecord: record, Time: m.Time})
		if b.Community != store.RelayLog && strings.HasPrefix(record.GetAction(), "community.") {
			forward = append(forward, store.Record{Time: m.Time, AuditRecord: &busv1.AuditRecord{
				Action: record.GetAction(), Actor: record.GetActor(), Details: record.GetDetails(),
				ObjectType: "community", ObjectId: strconv.FormatInt(int64(b.Community), 10),
			}})
		}
	}
	if len(records) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	if err := s.redact(ctx, b.Community, records, created); err != nil {
		return err
	}
	err := s.store.Consume(ctx, b.Community, records, forward, b.Move())
	if len(b.Messages) > 0 {
		s.metrics.lag.Record(ctx, time.Since(b.Messages[0].Time).Seconds())
	}
	return err
}

// purge deletes the log of a deleted community. A vanished user's entries stay, because removing
// them would break the chain and let users erase the record of their own actions.
func (s *Service) purge(ctx context.Context, p commitlog.Purge) (done bool, err error) {
	if p.PubKey != nil {
		return true, nil
	}
	return s.store.Purge(ctx, p.Community)
}

var accessActions = map[auditv1.Outcome]audit.Action{
	auditv1.Outcome_OUTCOME_SUCCEEDED:    audit.AuthSucceeded,
	auditv1.Outcome_OUTCOME_FAILED:       audit.AuthFailed,
	auditv1.Outcome_OUTCOME_DENIED:       audit.AuthDenied,
	auditv1.Outcome_OUTCOME_RATE_LIMITED: audit.RateLimitExceeded,
}

// RecordAccess implements auditv1.AuditServiceServer.
func (s *Service) RecordAccess(
	ctx context.Context, req *auditv1.RecordAccessRequest,
) (*auditv1.RecordAccessResponse, error) {
	byLog := map[tenant.ID][]store.Record{}
	for _, r := range req.GetRecords() {
		record := &busv1.AuditRecord{
			Action: string(accessActions[r.GetOutcome()]), Actor: r.GetActor(),
			Details: map[string]string{"transport": r.GetTransport(), "count": strconv.FormatInt(r.GetCount(), 10)},
		}
		if record.GetAction() == "" || r.GetId() == "" || len(r.GetId()) > maxAccessID || !r.GetTime().IsValid() {
			return nil, fault.New(fault.Invalid, "an access record needs a valid id, outcome and time")
		}
		if r.GetNetwork() != "" {
			record.ObjectType = "network"
			record.ObjectId = r.GetNetwork()
		}
		// The prefix keeps a gateway from suppressing another record by using its key.
		key := "access." + r.GetId()
		community := tenant.ID(r.GetCommunity())
		byLog[community] = append(byLog[community], store.Record{AuditRecord: record, Key: key, Time: r.GetTime().AsTime()})
	}
	if err := s.appendAll(ctx, byLog); err != nil {
		return nil, fault.Wrap(fault.Overloaded, "", err)
	}
	return &auditv1.RecordAccessResponse{}, nil
}
