package search

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/hll"
	"github.com/apiary-relay/apiary/services/search/internal/listing"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// sendFunc sends a response. It blocks while the caller is behind, and fails once the call has ended.
type sendFunc func(*searchv1.QueryResponse) error

// Query implements searchv1.SearchServiceServer.
func (s *Service) Query(req *searchv1.QueryRequest, stream searchv1.SearchService_QueryServer) error {
	ctx, reportWork := rpc.MeterWork(stream)
	defer reportWork()
	return s.runQuery(ctx, req, func(resp *searchv1.QueryResponse) error {
		reportWork()
		if err := stream.Send(resp); err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		return nil
	})
}

func (s *Service) runQuery(ctx context.Context, req *searchv1.QueryRequest, send sendFunc) (err error) {
	ctx = tenant.With(ctx, tenant.ID(req.GetCommunity()))
	end, err := s.beginRequest(ctx, callQuery)
	if err != nil {
		return err
	}
	defer func() { end(err) }()
	reader, filters, err := s.parseRequest(ctx, req)
	if err != nil {
		return err
	}
	channels := req.GetChannels()
	if len(channels) > maxChannels {
		return fault.New(fault.Invalid, fmt.Sprintf("got %d channels, maximum is %d", len(channels), maxChannels))
	}
	channels = slices.DeleteFunc(channels, func(h string) bool { return !nostr.ValidChannelID(h) })
	if req.GetAfter() != nil {
		page, err := s.resume(ctx, reader, filters, commitlog.PositionOf(req.GetAfter()), channels...)
		if err != nil {
			return err
		}
		return chunk(send, firstResponse(page.Start, page.More), page.Events)
	}
	if req.GetWantStatus() && len(channels) == 1 && len(filters) == 0 {
		var resp *searchv1.QueryResponse
		if err := s.store.Read(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
			resp, err = listing.Start(ctx, conn, reader, channels[0])
			return err
		}); err != nil {
			return err
		}
		if resp != nil { // a hidden channel gets the ordinary answer
			return send(resp)
		}
	}
	pages, err := parsePaging(req.GetPaging(), filters)
	if err != nil {
		return err
	}
	unlisted, err := s.reserveUnlisted(ctx, reader, filters, pages)
	if err != nil {
		return err
	}
	if req.GetWantCompleteness() && !slices.ContainsFunc(filters, func(f *nostr.Filter) bool { return f.Search != "" }) {
		first, results, err := s.queryWithCompleteness(ctx, reader, filters, pages, channels)
		return respond(send, first, unlisted, merge(results), err)
	}
	start, ranked, results, err := s.query(ctx, reader, filters, pages, channels...)
	first := firstResponse(start, slices.ContainsFunc(slices.Concat(ranked, results), s.isTruncated(len(filters))))
	return respond(send, first, unlisted, join(ranked, merge(results)), err)
}

// respond sends a query's events as chunk does. If the query failed, respond returns its error, but first sends
// the events of an incomplete result. A client can therefore never take those for the whole result (P3).
func respond(
	send sendFunc, first *searchv1.QueryResponse, unlisted []string, found iter.Seq[*store.Event], failure error,
) error {
	events := rawEvents(found)
	if failure != nil && len(events) == 0 {
		return failure
	}
	first.UnlistedChannels = unlisted
	return cmp.Or(chunk(send, first, events), failure)
}

func rawEvents(events iter.Seq[*store.Event]) (list [][]byte) {
	for e := range events {
		list = append(list, e.Raw)
	}
	return list
}

func firstResponse(start store.Start, truncated bool) *searchv1.QueryResponse {
	return &searchv1.QueryResponse{
		Position: start.Proto(), ReadableChannels: start.Readable, Admitted: start.Admitted, Truncated: truncated,
	}
}

// resumeEntries is the number of log entries that one page of a resume scans.
const resumeEntries = 8192

// resume returns the next page of what a subscription at after would have received.
func (s *Service) resume(
	ctx context.Context, r access.Reader, filters []*nostr.Filter, after commitlog.Position, channels ...string,
) (store.Resumed, error) {
	w := plan.Window{After: after, Entries: resumeEntries, Rows: s.cfg.MaxLimit, Bytes: s.bytesPerFilter(len(filters))}
	var plans []plan.Plan
	for _, f := range filters {
		if p, ok := plan.Resume(f, r, w); ok {
			plans = append(plans, p)
		}
	}
	return s.store.Resume(ctx, r, channels, w, plans, s.metrics.queryObserver(ctx))
}

// query runs filters in one snapshot and returns a result list for each filter that can match.
// Full-text results are in ranked, by relevance. The others are in results, newest first. pages
// must be empty or parallel to filters. channels are the candidates for start.Readable. With an error from
// store.Incomplete, it also returns what it has found.
func (s *Service) query(
	ctx context.Context, r access.Reader, filters []*nostr.Filter, pages []plan.Page, channels ...string,
) (start store.Start, ranked, results [][]store.Event, err error) {
	budget := s.bytesPerFilter(len(filters))
	var searches, others []plan.Plan
	var rankings [][]store.Hit
	var searchedSince int64
	for i, f := range filters {
		if f.Search == "" {
			if p, ok := planRows(f, r, pages, i, s.limit(f), budget); ok {
				others = append(others, p)
			}
			continue
		}
		var page plan.Page
		if len(pages) > 0 {
			page = pages[i]
		}
		hits, since, err := s.rankedHits(ctx, r, f, page, budget)
		if err != nil {
			return store.Start{}, nil, nil, err
		}
		searchedSince = max(searchedSince, since)
		if p, ok := planHits(hits, r); ok {
			searches = append(searches, p)
			rankings = append(rankings, hits)
		}
	}
	start, results, err = s.store.Query(ctx, r, channels, slices.Concat(searches, others), s.metrics.queryObserver(ctx))
	if results == nil {
		return store.Start{}, nil, nil, err
	}
	store.DropBefore(results, searchedSince)
	for i, hits := range rankings {
		sortAs(results[i], hits)
	}
	return start, results[:len(searches)], results[len(searches):], cmp.Or(err, store.Incomplete(searchedSince))
}

// planRows plans f, which is filter i of a query. pages is empty or has an entry for each filter.
func planRows(f *nostr.Filter, r access.Reader, pages []plan.Page, i, limit int, budget int64) (plan.Plan, bool) {
	if len(pages) == 0 {
		return plan.Rows(f, r, limit, budget)
	}
	return plan.PagedRows(f, r, pages[i], limit, budget)
}

// bytesPerFilter splits the response size limit evenly among the given number of filters.
func (s *Service) bytesPerFilter(filters int) int64 {
	return s.cfg.MaxResponseSize / int64(max(filters, 1))
}

// isTruncated returns a predicate that reports whether a filter's results exhausted its byte
// budget.
func (s *Service) isTruncated(filters int) func(events []store.Event) bool {
	budget := s.bytesPerFilter(filters)
	return func(events []store.Event) bool { return store.Size(events) >= budget }
}

// join yields the ranked results followed by rest, without duplicates.
func join(ranked [][]store.Event, rest iter.Seq[*store.Event]) iter.Seq[*store.Event] {
	if len(ranked) == 0 {
		return rest
	}
	return func(yield func(*store.Event) bool) {
		seen := make(map[nostr.ID]struct{})
		for _, events := range ranked {
			for i := range events {
				if _, duplicate := seen[events[i].ID]; duplicate {
					continue
				}
				seen[events[i].ID] = struct{}{}
				if !yield(&events[i]) {
					return
				}
			}
		}
		for e := range rest {
			if _, duplicate := seen[e.ID]; !duplicate && !yield(e) {
				return
			}
		}
	}
}

// limit returns f's limit, capped at the configured maximum. Only its author reads application data, and a
// snapshot of it must come from one statement, so it has a higher cap.
func (s *Service) limit(f *nostr.Filter) int {
	switch {
	case f.Limit == nil:
		return s.cfg.MaxLimit
	case slices.Equal(f.Kinds, []nostr.Kind{nostr.KindReadState}):
		return min(*f.Limit, max(s.cfg.MaxLimit, maxPagedEvents))
	}
	return min(*f.Limit, s.cfg.MaxLimit)
}

// merge merges sorted result lists into one newest-first sequence without duplicates.
func merge(results [][]store.Event) iter.Seq[*store.Event] {
	return func(yield func(*store.Event) bool) {
		rest := make([][]store.Event, 0, len(results))
		for _, a := range results {
			if len(a) > 0 {
				rest = append(rest, a)
			}
		}
		var last *store.Event
		for len(rest) > 0 {
			first := 0
			for i := 1; i < len(rest); i++ {
				if rest[i][0].Before(&rest[first][0]) {
					first = i
				}
			}
			e := &rest[first][0]
			rest[first] = rest[first][1:]
			if len(rest[first]) == 0 {
				rest = append(rest[:first], rest[first+1:]...)
			}
			// The order is total, so duplicates are adjacent.
			if last != nil && last.ID == e.ID {
				continue
			}
			last = e
			if !yield(e) {
				return
			}
		}
	}
}

// chunk sends events in responses of about rpc.BatchBytes, of which resp is the first.
func chunk(send sendFunc, resp *searchv1.QueryResponse, events [][]byte) error {
	size := 0
	for _, raw := range events {
		if size > 0 && size+len(raw) > rpc.BatchBytes {
			if err := send(resp); err != nil {
				return err
			}
			resp = &searchv1.QueryResponse{}
			size = 0
		}
		resp.Events = append(resp.Events, raw)
		size += len(raw)
	}
	return send(resp)
}

// Count implements searchv1.SearchServiceServer.
func (s *Service) Count(ctx context.Context, req *searchv1.CountRequest) (resp *searchv1.CountResponse, err error) {
	end, err := s.beginRequest(ctx, callCount)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	reader, filters, err := s.parseRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	if offset, ok := hll.Offset(filters); ok && filters[0].Search == "" {
		return s.countWithSketch(ctx, reader, filters[0], offset)
	}
	n, err := s.count(ctx, reader, filters)
	if err != nil {
		return nil, err
	}
	if n > s.cfg.MaxCount {
		return nil, s.countTooLarge()
	}
	return &searchv1.CountResponse{Count: uint64(n)}, nil
}

// countWithSketch counts the events that match f and includes a NIP-45 HyperLogLog sketch.
func (s *Service) countWithSketch(
	ctx context.Context, r access.Reader, f *nostr.Filter, offset int,
) (*searchv1.CountResponse, error) {
	var registers hll.Registers
	tooMany := s.cfg.MaxCount + 1
	n := 0
	if p, ok := plan.Authors(f, r, tooMany); ok {
		var err error
		if n, registers, err = s.store.CountWithSketch(ctx, p, offset, s.metrics.countObserver(ctx)); err != nil {
			return nil, err
		}
	}
	if n >= tooMany {
		return nil, s.countTooLarge()
	}
	return &searchv1.CountResponse{Count: uint64(n), Hll: registers[:]}, nil
}

// countTooLarge rejects a count above the limit. Clients would mistake a capped count for an
// exact one.
func (s *Service) countTooLarge() error {
	return fault.New(fault.Restricted,
		fmt.Sprintf("count filter requires narrower constraints (maximum %d events)", s.cfg.MaxCount))
}

// count counts the distinct events that filters match. Any result above Config.MaxCount stands for too many.
func (s *Service) count(ctx context.Context, r access.Reader, filters []*nostr.Filter) (int, error) {
	tooMany := s.cfg.MaxCount + 1
	if len(filters) == 1 && filters[0].Search == "" {
		p, ok := plan.Count(filters[0], r, tooMany)
		if !ok {
			return 0, nil
		}
		return s.store.Count(ctx, p, s.metrics.countObserver(ctx))
	}
	seen := map[nostr.ID]bool{}
	add := func(ids []nostr.ID) {
		for _, id := range ids {
			seen[id] = true
		}
	}
	var plans []plan.Plan
	for _, f := range filters {
		if f.Search != "" {
			ids, err := s.matchingIDs(ctx, r, f, tooMany)
			if err != nil {
				return 0, err
			}
			add(ids)
		} else if p, ok := plan.IDs(f, r, tooMany); ok {
			plans = append(plans, p)
		}
	}
	if len(plans) == 0 {
		return len(seen), nil
	}
	lists, err := s.store.IDs(ctx, plans, s.metrics.countObserver(ctx))
	for _, ids := range lists {
		add(ids)
	}
	return len(seen), err
}
