// Package routes serves audit entries, checkpoints and proofs over HTTP. The gateway has already
// checked that the caller has access to the community, or is an operator for the relay-wide log.
package routes

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/mod/sumdb/tlog"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/audit/internal/store"
)

const (
	// maxQueries limits concurrent reads, so that they leave database connections for appends.
	maxQueries      = 3
	defaultPageSize = 100
	maxExcluded     = 16
)

var errNotModerator = fault.New(fault.Restricted, "only owners and admins can read audit entries").
	WithCode(errcode.ModeratorRequired)

type server struct {
	store  *store.Store
	search searchv1.SearchServiceClient
}

// New returns the handler for the service's operations.
func New(
	logs *store.Store, search searchv1.SearchServiceClient, log *slog.Logger, meter metric.Meter,
) (http.Handler, error) {
	s := &server{store: logs, search: search}
	m := httpapi.NewMux(httpapi.Config{
		Service: api.Audit, Log: log, Meter: meter, MaxRequests: maxQueries, Classify: postgres.Classify,
	})
	m.Handle(api.ListAuditEntries, s.entries)
	m.Handle(api.GetAuditCheckpoint, s.checkpoint)
	m.Handle(api.GetAuditProof, s.proof)
	return m.Build()
}

func (s *server) requireModerator(ctx context.Context, c httpapi.Caller) error {
	if c.Operator {
		return nil
	}
	access, err := s.search.CheckAccess(ctx, &searchv1.CheckAccessRequest{
		Community: int64(c.Community), Pubkeys: [][]byte{c.PubKey[:]},
	})
	if err == nil && !slices.Contains(access.GetModerator(), true) {
		return errNotModerator
	}
	return err
}

func (s *server) entries(ctx context.Context, c httpapi.Caller, in api.AuditQuery) (page api.AuditPage, err error) {
	if err := s.requireModerator(ctx, c); err != nil {
		return page, err
	}
	log, err := s.store.Open(ctx, c.Community)
	if err != nil {
		return page, err
	}
	q, err := parseQuery(in, log.Size)
	if err != nil {
		return page, err
	}
	page, err = log.List(ctx, q)
	if page.Entries == nil {
		page.Entries = []api.AuditLine{}
	}
	return page, err
}

func parseQuery(in api.AuditQuery, logSize int64) (store.Query, error) {
	var r ranges
	q := store.Query{
		From: r.value("from", &in.From, 0, 0, math.MaxInt64), To: r.value("to", in.To, logSize, 0, math.MaxInt64),
		Limit:  int(r.value("limit", in.Limit, defaultPageSize, 1, api.MaxAuditPage)),
		Action: in.Action, Object: in.Object, Channel: in.Channel, Since: in.Since, Until: in.Until,
	}
	if in.Actor != "" {
		key, err := nip19.ParsePubKey(in.Actor)
		if err != nil {
			return q, fault.New(fault.Invalid, "actor must be a public key, in hex or as npub")
		}
		q.Actor = key.String()
	}
	if in.Exclude != "" {
		q.Exclude = strings.Split(in.Exclude, ",")
	}
	if len(q.Exclude) > maxExcluded {
		return q, fault.New(fault.Invalid, fmt.Sprintf("exclude must list at most %d actions", maxExcluded))
	}
	switch in.Order {
	case "", "asc":
		q.From = r.value("cursor", in.Cursor, q.From, q.From, math.MaxInt64)
	case "desc":
		q.Descending = true
		q.To = r.value("cursor", in.Cursor, q.To, 0, q.To)
	default:
		return q, fault.New(fault.Invalid, "order must be asc or desc")
	}
	return q, r.err
}

func (s *server) checkpoint(ctx context.Context, c httpapi.Caller, _ api.Empty) (api.AuditCheckpoint, error) {
	log, err := s.store.Open(ctx, c.Community)
	if err != nil {
		return api.AuditCheckpoint{}, err
	}
	return api.AuditCheckpoint{Note: log.Note, Key: log.Key, First: log.First}, nil
}

func (s *server) proof(ctx context.Context, c httpapi.Caller, in api.ProofQuery) (proof api.AuditProof, err error) {
	log, err := s.store.Open(ctx, c.Community)
	if err != nil {
		return proof, err
	}
	var r ranges
	seq := r.value("seq", in.Seq, -1, 0, log.Size)
	oldSize := r.value("old_size", in.OldSize, -1, 1, log.Size)
	// The proof for the next entry is already known. An export with no entries needs it.
	size := r.value("size", in.Size, -1, max(seq+1, oldSize), max(seq+1, log.Size))
	var hashes []tlog.Hash
	switch {
	case r.err != nil:
		err = r.err
	case size < 0 || (seq < 0) == (oldSize < 0):
		err = fault.New(fault.Invalid, "size and exactly one of seq and old_size are required")
	case seq >= 0:
		hashes, err = tlog.ProveRecord(size, seq, log.Hashes(ctx))
	default:
		hashes, err = tlog.ProveTree(size, oldSize, log.Hashes(ctx))
	}
	proof.Hashes = nostr.ByteSlices(hashes)
	return proof, err
}

// ranges checks optional integers whose bounds depend on the log, and keeps the first error.
type ranges struct{ err error }

func (r *ranges) value(name string, n *int64, fallback, minimum, maximum int64) int64 {
	if n == nil {
		return fallback
	}
	if r.err == nil && (*n < minimum || *n > maximum) {
		r.err = fault.New(fault.Invalid, fmt.Sprintf("%s must be an integer from %d to %d", name, minimum, maximum))
	}
	return *n
}
