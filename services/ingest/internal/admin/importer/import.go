package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/verify"
)

const maxEvents = 10_000

var sqlMissing = stmt.Query2[tenant.ID, [][]byte, nostr.ID](`
SELECT q.id FROM unnest($2::bytea[]) AS q (id)
WHERE NOT EXISTS (SELECT FROM ingest.events_by_id($1, q.id))`)

type sourceChannelsArgs struct {
	Community int64
	Channels  []int64
	Origins   [][]byte
	Complete  bool
}

var sqlSourceChannels = stmt.Query[sourceChannelsArgs, int64](`
SELECT id FROM ingest.channels
WHERE community_id = @community AND public.whole_community(community_id)
    AND (@complete OR id = ANY (@channels::bigint[]))
    AND created_by = ANY (@origins::bytea[]) ORDER BY id`, stmt.ScansCommunity("channels"))

// deferred is the verdict of an event whose target may arrive in a later request.
var deferred = policy.Invalid("deferred")

var errTooManyEvents = fault.New(fault.Invalid, fmt.Sprintf("too many events (maximum %d)", maxEvents))

// FindEvents implements ingestv1.ImportServiceServer.
func (s *ImportServer) FindEvents(
	ctx context.Context, req *ingestv1.FindEventsRequest,
) (*ingestv1.FindEventsResponse, error) {
	if len(req.GetIds()) > maxEvents {
		return nil, errTooManyEvents
	}
	ids := make([]nostr.ID, len(req.GetIds()))
	for i, b := range req.GetIds() {
		id, err := nostrpb.Fixed[nostr.ID](b, "id")
		if err != nil {
			return nil, err
		}
		ids[i] = id
	}
	missing, err := s.missing(ctx, tenant.ID(req.GetCommunity()), req.GetIds())
	resp := &ingestv1.FindEventsResponse{}
	for _, id := range ids {
		resp.Stored = append(resp.Stored, !missing[id])
	}
	return resp, rpcError(err)
}

// ImportEvents implements ingestv1.ImportServiceServer.
func (s *ImportServer) ImportEvents(
	ctx context.Context, req *ingestv1.ImportEventsRequest,
) (*ingestv1.ImportEventsResponse, error) {
	jobs, err := s.verify(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := s.store(ctx, tenant.ID(req.GetCommunity()), pending(jobs), req.GetFinal()); err != nil {
		return nil, rpcError(err)
	}
	resp := &ingestv1.ImportEventsResponse{Results: make([]*ingestv1.ImportResult, len(jobs))}
	counts := map[ingestv1.ImportOutcome]int64{}
	for i, j := range jobs {
		resp.Results[i] = result(j.Verdict)
		counts[resp.Results[i].GetOutcome()]++
	}
	for outcome, n := range counts {
		name := strings.ToLower(strings.TrimPrefix(outcome.String(), "IMPORT_OUTCOME_"))
		s.Imported.Add(ctx, n, metric.WithAttributes(attribute.String("outcome", name)))
	}
	return resp, nil
}

func result(v policy.Verdict) *ingestv1.ImportResult {
	r := &ingestv1.ImportResult{}
	switch v {
	case policy.Verdict{}:
		r.Outcome = ingestv1.ImportOutcome_IMPORT_OUTCOME_STORED
	case policy.Duplicate:
		r.Outcome = ingestv1.ImportOutcome_IMPORT_OUTCOME_DUPLICATE
	case policy.Superseded, policy.Deleted, policy.Vanished, policy.BannedEvent, policy.Withheld:
		r.Outcome = ingestv1.ImportOutcome_IMPORT_OUTCOME_OBSOLETE
	case deferred:
		r.Outcome = ingestv1.ImportOutcome_IMPORT_OUTCOME_DEFERRED
	default:
		r.Outcome = ingestv1.ImportOutcome_IMPORT_OUTCOME_REJECTED
		r.Reason = strings.ToValidUTF8(fault.FrameText(v.Reason, v.Message), "?")
	}
	return r
}

// verify runs the checks that need no transaction and returns one job per event.
func (s *ImportServer) verify(ctx context.Context, req *ingestv1.ImportEventsRequest) ([]*verify.Job, error) {
	if len(req.GetEvents()) > maxEvents {
		return nil, errTooManyEvents
	}
	keys, err := parseKeys(req.GetSourceKeys())
	if err != nil {
		return nil, err
	}
	channels, err := s.sourceChannels(ctx, req, keys)
	if err != nil {
		return nil, rpcError(err)
	}
	sub := policy.Submission{
		Community: tenant.ID(req.GetCommunity()), Principal: []nostr.PubKey{{}},
		Import: &policy.Import{
			SourceKeys: keys, Channels: channels, AnyChannel: req.GetAnyChannel(), PublicSource: req.GetPublicSource(),
			Complete: req.GetComplete(),
		},
	}
	jobs := make([]*verify.Job, len(req.GetEvents()))
	done := make(chan struct{}, len(jobs))
	for i, raw := range req.GetEvents() {
		sub.Raw = raw
		jobs[i] = &verify.Job{Submission: sub, Done: func() { done <- struct{}{} }}
		if err := s.Verifier.Submit(ctx, jobs[i]); err != nil {
			return nil, err
		}
	}
	for range jobs {
		select {
		case <-done:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return jobs, nil
}

// sourceChannels returns, in order, the request's channels that were imported from one of keys. A
// source can sign state for any channel ID, so that alone gives it no rights in a channel.
func (s *ImportServer) sourceChannels(
	ctx context.Context, req *ingestv1.ImportEventsRequest, keys []nostr.PubKey,
) ([]int64, error) {
	origins := make([][]byte, len(keys))
	for i, key := range keys {
		origins[i] = channel.Origin(key)
	}
	args := sourceChannelsArgs{
		Community: req.GetCommunity(), Channels: req.GetChannels(), Origins: origins,
		Complete: req.GetComplete(),
	}
	return sqlSourceChannels(args).All(ctx, s.Store.Pool)
}

// pending returns the jobs that have not been rejected or deferred.
func pending(jobs []*verify.Job) []*verify.Job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j *verify.Job) bool { return !j.Verdict.Accepted() })
}

// store commits verified events in dependency order and sets their verdicts.
func (s *ImportServer) store(ctx context.Context, community tenant.ID, jobs []*verify.Job, final bool) (err error) {
	if err := s.rejectDeleted(ctx, community, jobs); err != nil {
		return err
	}
	jobs = pending(jobs)
	var missing map[nostr.ID]bool
	if !final {
		if missing, err = s.missingTargets(ctx, community, jobs); err != nil {
			return err
		}
	}
	waves, removals := schedule(jobs, missing)
	for _, wave := range waves {
		for _, batch := range split(wave) {
			if err := s.commit(ctx, batch); err != nil {
				return err
			}
		}
	}
	// schedule knows only IDs, and a subject can also be an address.
	for _, j := range jobs {
		if !final && j.Verdict.LacksTarget() {
			j.Verdict = deferred
		}
	}
	for _, batch := range split(removals) {
		if err := s.commitRemovals(ctx, community, batch); err != nil {
			return err
		}
	}
	_, err = s.access(ctx, community) // a deleted community rejects every event
	return err
}

type deletedRow struct {
	N       int
	InTrash bool
}

// sqlInDeletedChannel returns the 1-based indexes of the events $2 whose channel $3 is in the trash, or that are
// still stored in an erased channel.
var sqlInDeletedChannel = stmt.Query3[tenant.ID, [][]byte, []string, deletedRow](`
SELECT q.n, c.deleted_at IS NOT NULL AS in_trash FROM unnest($2::bytea[], $3::text[]) WITH ORDINALITY AS q (id, h, n)
LEFT JOIN ingest.channels_by_h($1, q.h) AS c ON true
WHERE c.deleted_at IS NOT NULL OR EXISTS (SELECT FROM ingest.events_by_id($1, q.id) AS e
    WHERE e.channel_id IS NOT NULL AND NOT EXISTS (SELECT FROM ingest.channels_by_id($1, e.channel_id)))`)

var beingErased = policy.Restricted("the event's earlier channel is still being erased; import it again later")

// rejectDeleted rejects the events that would count as imported, although nobody could read them.
func (s *ImportServer) rejectDeleted(ctx context.Context, community tenant.ID, jobs []*verify.Job) error {
	ids := make([][]byte, len(jobs))
	channels := make([]string, len(jobs))
	for i, j := range jobs {
		ids[i] = j.ValidatedEvent.Event.ID[:]
		channels[i] = j.ValidatedEvent.Channel
	}
	return sqlInDeletedChannel(community, ids, channels).Each(ctx, s.Store.Pool, func(row deletedRow) error {
		verdict := beingErased
		if row.InTrash {
			verdict = channel.InTrash
		}
		jobs[row.N-1].Verdict = verdict
		return nil
	})
}

// missingTargets returns the jobs' targets that are not stored.
func (s *ImportServer) missingTargets(
	ctx context.Context, community tenant.ID, jobs []*verify.Job,
) (map[nostr.ID]bool, error) {
	var ids [][]byte
	for _, j := range jobs {
		for _, id := range targets(j.ValidatedEvent) {
			ids = append(ids, id[:])
		}
	}
	return s.missing(ctx, community, ids)
}

// missing returns the IDs that are not stored.
func (s *ImportServer) missing(ctx context.Context, community tenant.ID, ids [][]byte) (map[nostr.ID]bool, error) {
	missing := map[nostr.ID]bool{}
	if err := sqlMissing(community, ids).Each(ctx, s.Store.Pool, func(id nostr.ID) error {
		missing[id] = true
		return nil
	}); err != nil {
		return nil, fmt.Errorf("look up events: %w", err)
	}
	return missing, nil
}

// commitRemovals commits a batch of events for which isRemoval is true.
func (s *ImportServer) commitRemovals(ctx context.Context, community tenant.ID, batch []*verify.Job) error {
	missing, err := s.missingTargets(ctx, community, batch)
	if err != nil {
		return err
	}
	for _, j := range batch {
		ve := j.ValidatedEvent
		for _, id := range targets(ve) {
			if missing[id] && ve.Deletion != nil && (ve.Channel != "" || ve.Import.PublicSource) {
				ve.Deletion.Absent++
			}
		}
	}
	if err := s.commit(ctx, batch); err != nil {
		return err
	}
	for _, j := range batch {
		ve := j.ValidatedEvent
		// A duplicate may come from an attempt that failed before this point.
		if ve.Event.Kind != nostr.KindDeleteEvent || !j.Verdict.Accepted() && j.Verdict != policy.Duplicate {
			continue
		}
		for _, id := range slices.DeleteFunc(targets(ve), func(id nostr.ID) bool { return missing[id] }) {
			if _, err := s.Store.Modify(ctx, community, ve.Event.PubKey, func(tx *txn.Tx) error {
				return channel.ImportRemoval(ctx, tx, ve.Channel, id)
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// commit stores a batch and sets its verdicts. It bisects the batch if one event makes the
// transaction fail.
func (s *ImportServer) commit(ctx context.Context, batch []*verify.Job) error {
	validated := make([]*policy.ValidatedEvent, len(batch))
	for i, j := range batch {
		validated[i] = j.ValidatedEvent
	}
	res, err := s.Store.Commit(ctx, validated)
	v, caused := causedByEvent(err)
	switch {
	case err == nil:
		for i, j := range batch {
			j.Verdict = res.Verdicts[i]
		}
		if res.CleanupPending {
			s.OnPurgePending()
		}
	case !caused:
		return err
	case len(batch) > 1:
		return errors.Join(s.commit(ctx, batch[:len(batch)/2]), s.commit(ctx, batch[len(batch)/2:]))
	default:
		batch[0].Verdict = v
	}
	return nil
}

// causedByEvent returns a verdict for err unless it would affect any event, as a full disk does.
func causedByEvent(err error) (policy.Verdict, bool) {
	if rejected, ok := errors.AsType[*txn.RejectedError](err); ok {
		return rejected.Verdict, true
	}
	// SQLSTATE class 22 is "data exception".
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && strings.HasPrefix(pg.Code, "22") {
		return policy.Invalid(pg.Message), true
	}
	return policy.Verdict{}, false
}
