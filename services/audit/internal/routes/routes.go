// Package routes serves audit entries, checkpoints and proofs over HTTP. The gateway has already
// checked that the caller has access to the community, or is an operator for the relay-wide log.
package routes

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/apiary-relay/apiary/pkg/auditlog"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

const (
	// maxQueries limits concurrent reads, so that they leave database connections for appends.
	maxQueries = 3
	// maxResponseBytes limits the memory held by pages that slow clients have not read yet.
	maxResponseBytes = 128 << 20
	requestTimeout   = 20 * time.Second
	defaultPageSize  = 100
	maxExcluded      = 16
)

type server struct {
	store     *store.Store
	search    searchv1.SearchServiceClient
	log       *slog.Logger
	slots     *limit.Shares
	responses *limit.Shares
}

// New returns the handler for the /audit routes.
func New(logs *store.Store, search searchv1.SearchServiceClient, log *slog.Logger, meter metric.Meter) http.Handler {
	a := &server{
		store: logs, search: search, log: telemetry.Sampled(log, time.Second),
		slots:     limit.NewShares(meter, "audit.requests", limit.Turns(maxQueries)),
		responses: limit.NewShares(meter, "audit.responses", limit.Turns(maxResponseBytes)),
	}
	mux := http.NewServeMux()
	mux.Handle("GET /audit/entries", a.handle(a.entries))
	mux.Handle("GET /audit/checkpoint", a.handle(checkpoint))
	mux.Handle("GET /audit/proof", a.handle(proof))
	return fault.Handler(a.log, httpapi.Receive(mux))
}

// endpoint returns a response to send as JSON.
type endpoint func(context.Context, *store.Log, *params) (any, error)

func (a *server) handle(serve endpoint) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		result, err := a.call(r, serve)
		page, _ := result.(json.RawMessage)
		if err == nil {
			if memory, refusal := a.responses.TryAcquire(limit.Payer{}, int64(len(page))); refusal == nil {
				defer memory.Release()
				httpapi.WriteJSON(w, http.StatusOK, result)
				return
			}
		}
		if err == nil || postgres.IsUnavailable(err) || postgres.IsTimeout(err) {
			err = fault.New(fault.Overloaded, "")
		}
		failure := fault.From(err)
		if failure.Reason == fault.InternalFault {
			a.log.LogAttrs(r.Context(), slog.LevelError, "HTTP request failed",
				slog.String("route", r.Pattern), slog.Any(telemetry.KeyError, failure))
		}
		httpapi.Fail(w, failure)
	}
}

func (a *server) call(r *http.Request, serve endpoint) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	caller := httpapi.CallerFrom(ctx)
	slot, err := a.slots.Acquire(ctx, caller.Payer(), 1)
	if err != nil {
		return nil, fault.Wrap(fault.Overloaded, "", err)
	}
	defer slot.Release()
	log, err := a.store.Open(ctx, caller.Community)
	if err != nil {
		return nil, err
	}
	return serve(ctx, log, parseParams(r.URL.RawQuery))
}

func (a *server) requireAdmin(ctx context.Context) error {
	caller := httpapi.CallerFrom(ctx)
	if caller.Community == store.RelayLog {
		return nil
	}
	access, err := a.search.CheckAccess(ctx, &searchv1.CheckAccessRequest{
		Community: int64(caller.Community), Pubkeys: [][]byte{caller.PubKey[:]},
	})
	if err == nil && !slices.Contains(access.GetModerator(), true) {
		return fault.New(fault.Restricted, "only owners and admins can read audit entries")
	}
	return err
}

func (a *server) entries(ctx context.Context, log *store.Log, p *params) (any, error) {
	if err := a.requireAdmin(ctx); err != nil {
		return nil, err
	}
	q := store.Query{
		From: p.integer("from", 0, 0, math.MaxInt64), To: p.integer("to", log.Size, 0, math.MaxInt64),
		Limit:  int(p.integer("limit", defaultPageSize, 1, auditlog.MaxPageSize)),
		Action: p.text("action"), Actor: p.pubkey("actor"), Object: p.text("object"), Channel: p.text("channel"),
		Since: p.time("since"), Until: p.time("until"),
	}
	if exclude := p.text("exclude"); exclude != "" {
		q.Exclude = strings.Split(exclude, ",")
	}
	if len(q.Exclude) > maxExcluded {
		p.fail(fmt.Sprintf("exclude must list at most %d actions", maxExcluded))
	}
	switch p.text("order") {
	case "", "asc":
		q.From = p.integer("cursor", q.From, q.From, math.MaxInt64)
	case "desc":
		q.Descending = true
		q.To = p.integer("cursor", q.To, 0, q.To)
	default:
		p.fail("order must be asc or desc")
	}
	if err := p.finish(); err != nil {
		return nil, err
	}
	page, err := log.List(ctx, q)
	if err != nil {
		return nil, err
	}
	// json.Marshal would escape HTML characters in the entries and so invalidate their hashes.
	body := []byte(`{"entries":[`)
	for i, line := range page.Entries {
		if i > 0 {
			body = append(body, ',')
		}
		body = append(body, line...)
	}
	next, err := json.Marshal(page.Next)
	return json.RawMessage(fmt.Appendf(body, `],"next":%s}`, next)), err
}

func checkpoint(_ context.Context, log *store.Log, p *params) (any, error) {
	return log.Status, p.finish()
}

func proof(ctx context.Context, log *store.Log, p *params) (any, error) {
	seq := p.integer("seq", -1, 0, log.Size)
	oldSize := p.integer("old_size", -1, 1, log.Size)
	// The proof for the next entry is already known. An export with no entries needs it.
	size := p.integer("size", -1, max(seq+1, oldSize), max(seq+1, log.Size))
	if size < 0 || (seq < 0) == (oldSize < 0) {
		p.fail("size and exactly one of seq and old_size are required")
	}
	if err := p.finish(); err != nil {
		return nil, err
	}
	if seq >= 0 {
		hashes, err := tlog.ProveRecord(size, seq, log.Hashes(ctx))
		return auditlog.Proof{Hashes: hashes}, err
	}
	hashes, err := tlog.ProveTree(size, oldSize, log.Hashes(ctx))
	return auditlog.Proof{Hashes: hashes}, err
}
