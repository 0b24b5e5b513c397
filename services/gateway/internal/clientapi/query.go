package clientapi

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/query"
)

// defaultSearchLimit is the default limit of a filter with a search field.
const defaultSearchLimit = 100

// threadWindowTimeout is the timeout that clients expect for a request with thread windows.
const threadWindowTimeout = 8 * time.Second

func (a *API) query(
	ctx context.Context, c httpapi.Caller, in api.Verbatim[[]api.Filter],
) (out api.Verbatim[[]api.Event], err error) {
	req := a.newRequest(ctx, c)
	body, exts, err := splitExtensions(in)
	if err != nil {
		return out, err
	}
	filters, err := a.filters(req, body)
	if err != nil {
		return out, err
	}
	if slices.ContainsFunc(exts, (*extension).hasEnvelope) {
		return a.envelope(ctx, req, filters, exts)
	}
	parts, err := a.split(req, filters, exts)
	if err != nil {
		return out, err
	}
	ctx, cancel := a.withWindowTimeout(ctx, exts)
	defer cancel()
	events := eventArray{text: []byte{'['}, maxBytes: maxResponse, hides: req.hides}
	for _, run := range parts {
		if err := run(ctx, events.add); err != nil {
			return out, err
		}
	}
	return append(events.text, ']'), nil
}

// subquery runs one independent part of a request and calls each for every event.
type subquery func(ctx context.Context, each func(raw []byte) error) error

// eventArray builds a size-limited JSON array of events.
type eventArray struct {
	text     []byte
	maxBytes int
	// hides, if set, reports whether to leave an event out.
	hides func(raw []byte) bool
}

func (a *eventArray) add(raw []byte) error {
	if a.hides != nil && a.hides(raw) {
		return nil
	}
	if len(a.text)+len(raw)+len(",]") > a.maxBytes {
		return fault.New(fault.Invalid,
			fmt.Sprintf("the response is larger than %d bytes; narrow it with limit, since or until", a.maxBytes))
	}
	if len(a.text) > 1 {
		a.text = append(a.text, ',')
	}
	a.text = append(a.text, raw...)
	return nil
}

// withWindowTimeout applies threadWindowTimeout if any filter requests a thread window.
func (a *API) withWindowTimeout(ctx context.Context, exts []*extension) (context.Context, context.CancelFunc) {
	if !slices.ContainsFunc(exts, (*extension).isThreadWindow) {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, threadWindowTimeout,
		fault.New(fault.Overloaded, "thread windows timed out; request fewer or smaller windows"))
}

// split groups filters into subqueries. exts is empty or has one element per filter.
func (a *API) split(req request, filters []nostr.Filter, exts []*extension) ([]subquery, error) {
	var plain []nostr.Filter
	var parts []subquery
	windows := 0
	for i, f := range filters {
		if f.Search != "" && f.Limit == nil {
			f.Limit = new(min(defaultSearchLimit, a.cfg.MaxLimit))
		}
		if len(exts) == 0 || exts[i] == nil {
			plain = append(plain, f)
			continue
		}
		if exts[i].isThreadWindow() {
			windows++
			if windows > maxThreadWindows {
				return nil, fault.New(fault.Invalid, "at most four thread windows per query")
			}
		}
		if len(parts) == maxExtended {
			return nil, fault.New(fault.Invalid,
				fmt.Sprintf("invalid filters: more than %d use extension fields", maxExtended))
		}
		run, err := a.extendedQuery(req, &f, exts[i])
		if err != nil {
			return nil, err
		}
		parts = append(parts, run)
	}
	if len(parts) == 0 && query.IsPoll(plain) {
		return []subquery{func(ctx context.Context, each func([]byte) error) error {
			httpapi.Yield(ctx)
			return a.Queries.Poll(ctx, req.queryCaller(), plain, each)
		}}, nil
	}
	if len(plain) > 0 {
		parts = slices.Insert(parts, 0, func(ctx context.Context, each func([]byte) error) error {
			return a.Queries.Stored(ctx, req.queryCaller(), plain, each)
		})
	}
	return parts, nil
}

// extendedQuery returns the subquery for a filter with extensions.
func (a *API) extendedQuery(req request, f *nostr.Filter, e *extension) (subquery, error) {
	c := req.queryCaller()
	switch {
	case f.Graph != nil:
		return nil, fault.New(fault.Invalid, "invalid filters: _graph can be combined only with limit")
	case (e.SearchSort != "" || e.SearchFrom != "") && f.Search == "":
		return nil, e.checkSearch(f)
	case e.ResolveThreadRoots:
		channel, err := e.threadRoots(f)
		return func(ctx context.Context, each func([]byte) error) error {
			return a.Queries.ThreadsOf(ctx, c, channel, f.IDs, each)
		}, err
	case e.ThreadWindow:
		w, err := e.threadWindow(f)
		return func(ctx context.Context, each func([]byte) error) error {
			return a.Queries.ThreadWindow(ctx, c, req.community.Host, w, each)
		}, err
	case e.TopLevel:
		w, err := e.window(f)
		return func(ctx context.Context, each func([]byte) error) error {
			return a.Queries.Window(ctx, c, w, each)
		}, err
	case e.FeedTypes != nil:
		feed, err := e.feed(f, req.PubKey)
		return func(ctx context.Context, each func([]byte) error) error {
			return a.Queries.Feed(ctx, c, feed, each)
		}, err
	case e.DepthLimit != nil:
		t, err := e.thread(f)
		return func(ctx context.Context, each func([]byte) error) error {
			return a.Queries.Thread(ctx, c, t, each)
		}, err
	default:
		paging, err := e.paging(f, &a.cfg)
		return func(ctx context.Context, each func([]byte) error) error {
			return a.Queries.StoredPage(ctx, c, *f, paging, each)
		}, err
	}
}

func (a *API) count(
	ctx context.Context, c httpapi.Caller, in api.Verbatim[[]api.Filter],
) (out api.Count, err error) {
	req := a.newRequest(ctx, c)
	filters, err := a.filters(req, in)
	if err != nil {
		return out, err
	}
	n, hll, err := a.Queries.Count(ctx, req.queryCaller(), filters)
	if fault.ReasonOf(err) == fault.Restricted {
		// The filter is too broad. That is a bad request, not a lack of permission.
		err = fault.Wrap(fault.Invalid, fault.Message(err), err)
	}
	if err != nil {
		return out, err
	}
	return api.Count{Count: n, HLL: hex.EncodeToString(hll)}, nil
}

func (a *API) completeID(ctx context.Context, c httpapi.Caller, in api.IDPrefix) (out api.IDList, err error) {
	req := a.newRequest(ctx, c)
	out.IDs, err = a.Queries.CompleteID(ctx, req.queryCaller(), in.Prefix)
	if err != nil || len(out.IDs) == 0 || !req.Grant.IsScoped() {
		return out, err
	}
	f := nostr.Filter{IDs: out.IDs}
	if err := req.limitFilter(&f); err != nil {
		return api.IDList{}, err
	}
	out.IDs = []nostr.ID{}
	err = a.Queries.Stored(ctx, req.queryCaller(), []nostr.Filter{f}, func(raw []byte) error {
		ev, err := wire.DecodeEvent(raw, wire.Limits{})
		if err == nil {
			out.IDs = append(out.IDs, ev.ID)
		}
		return err
	})
	return out, err
}

// filters decodes and validates filters by the same rules as a REQ.
func (a *API) filters(req request, body []byte) ([]nostr.Filter, error) {
	filters, err := wire.DecodeFilters(body, a.cfg.Wire)
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, "invalid filters: "+decodeMessage(err), err)
	}
	for i := range filters {
		err = cmp.Or(err, req.limitFilter(&filters[i]))
	}
	if err == nil {
		err = a.Queries.Validate(req.principal(), filters)
	}
	if fault.ReasonOf(err) == fault.Restricted {
		err = withPrefix(err)
	}
	return filters, err
}
