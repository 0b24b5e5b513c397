// Package git serves repositories over Git's smart HTTP protocol, and for reading through the HTTP API.
//
// Each request reads a snapshot from package catalog and runs git on a private copy of it from
// package gitdir. A push is acknowledged only after its pack is in the object store and its refs
// are committed to Postgres.
//
// What a ref pointed to before a push forced or deleted it is a dropped commit. Repacks keep it for 30 days. No
// fetch gets it, and only those who may push can read it or put it on a branch again.
package git

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os/exec"
	"time"

	"github.com/dustin/go-humanize"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
	"github.com/apiary-relay/apiary/services/media/internal/members"
)

var errNotInstalled = fault.New(fault.Unsupported, "git is not installed on this relay")

// Config holds the git.* settings.
type Config struct {
	MaxPackSize   int64         `help:"Maximum compressed size of one Git push." default:"500MiB" type:"size" advanced:""`
	MaxRepoSize   int64         `help:"Maximum stored size of a Git repository, up to 4GiB." default:"1GiB" type:"size" advanced:""`
	CacheSize     int64         `help:"Maximum disk space for cached Git packs, their indexes and pushes in progress, in the data directory of each replica. A community may use half." default:"10GiB" type:"size" advanced:""`
	MaxMemory     int64         `help:"Maximum combined memory of a replica's git processes on Linux. Each of --media.git.max-operations reserves 32MiB, and larger operations wait in a fair queue for the rest." default:"3GiB" type:"size" advanced:""`
	MaxOperations int           `help:"Maximum number of concurrent Git requests per replica. A community may use half, and a person an eighth. A quarter is reserved for communities that use few. A fetch waits for up to --media.git.timeout, and any other request for 30 seconds." default:"32" min:"8" advanced:""`
	Timeout       time.Duration `help:"Maximum duration of a Git request or a repack, up to 1h." default:"10m" advanced:""`
}

// Limits returns the limits for gitdir.NewCache.
func (c *Config) Limits() gitdir.Limits {
	return gitdir.Limits{Disk: c.CacheSize, Memory: c.MaxMemory - int64(c.MaxOperations)*gitdir.OperationMemory}
}

// Validate reports invalid settings.
func (c *Config) Validate() error {
	// A community's half of the cache must fit the largest push and its repack.
	minCache := 2 * (c.MaxRepoSize + c.MaxPackSize + gitdir.ScratchSize(c.MaxRepoSize) + gitdir.ScratchSize(c.MaxPackSize))
	switch {
	case c.MaxRepoSize > 4<<30: // a repacked repository must fit in one object
		return errors.New("git.max-repo-size must be at most 4GiB")
	case c.Timeout > time.Hour: // replaced packs are kept for this long
		return errors.New("git.timeout must be at most 1h")
	case c.Limits().Memory < gitdir.MinMemory:
		return fmt.Errorf("git.max-memory must be at least %s for this git.max-operations",
			humanize.IBytes(uint64(c.MaxMemory-c.Limits().Memory+gitdir.MinMemory)))
	case c.CacheSize < minCache:
		return fmt.Errorf("git.cache-size must exceed %s for this git.max-repo-size and git.max-pack-size",
			humanize.IBytes(uint64(minCache)))
	}
	return nil
}

// Deps holds the server's dependencies. All are required.
type Deps struct {
	Catalog *catalog.Catalog
	Cache   *gitdir.Cache
	Members *members.Checker
	Relay   ingestv1.RelayServiceClient
	Log     *slog.Logger
	Meter   metric.Meter
}

// Server handles the Git requests that the gateway forwards.
type Server struct {
	Deps

	cfg       Config
	installed bool
	slots     *slots
	durations metric.Float64Histogram
}

// New returns a server. If git is not installed, the server responds with 501.
func New(cfg Config, deps Deps) (*Server, error) {
	_, err := exec.LookPath("git")
	if err != nil {
		deps.Log.Warn("git hosting is disabled; install git and restart to enable it", slog.Any(telemetry.KeyError, err))
	}
	s := &Server{Deps: deps, cfg: cfg, installed: err == nil}
	s.slots = newSlots(deps.Log, deps.Meter, int64(cfg.MaxOperations))

	var errs [2]error
	s.durations, errs[0] = s.Meter.Float64Histogram("apiary_media_git_duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of Git requests and repacks, by operation and result."),
		metric.WithExplicitBucketBoundaries(0.005, 0.025, 0.1, 0.5, 2.5, 10, 60, 300))
	_, errs[1] = s.Meter.Int64ObservableGauge("apiary_media_git_cache", metric.WithUnit("By"),
		metric.WithDescription("Disk space that is used or reserved in the Git cache."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(s.Cache.Used())
			return nil
		}))
	return s, errors.Join(errs[:]...)
}

// Handle registers the routes of Git's smart HTTP protocol, and the operations on a repository.
func (s *Server) Handle(m *httpapi.Mux) {
	m.HandleRaw(httpapi.Raw(s.serve("advertise", s.advertise)), api.ListGitRefs)
	m.HandleRaw(httpapi.Raw(s.serve("fetch", s.fetch)), api.FetchGit)
	m.HandleRaw(httpapi.Raw(s.serve("push", s.push)), api.PushGit)
	s.handleBrowsing(m)
	m.Handle(api.MergeBranch, s.merge)
	m.Handle(api.ListDroppedCommits, s.listDropped)
	m.Handle(api.RecoverCommit, s.recoverCommit)
}

// handler serves an authorized request. Its error is sent only if the response has not started.
type handler func(*response, *http.Request, *catalog.Repository) error

func (s *Server) serve(operation string, h handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(r.Context(), s.cfg.Timeout)
		defer cancel()
		// A context does not interrupt I/O. The later write deadline leaves time to report a timeout.
		rc := http.NewResponseController(w)
		_ = rc.SetReadDeadline(start.Add(s.cfg.Timeout))
		_ = rc.SetWriteDeadline(start.Add(s.cfg.Timeout + 5*time.Second))
		w.Header().Set("Cache-Control", "no-store")

		resp := &response{ResponseWriter: w}
		err := classify(ctx, s.handle(resp, r.WithContext(ctx), h))
		s.observe(ctx, operation, start, err)
		resp.finish(r, err)
	}
}

func (s *Server) handle(w *response, r *http.Request, h handler) error {
	if !s.installed {
		return errNotInstalled
	}
	caller := httpapi.CallerFrom(r.Context())
	if err := s.authenticate(r, &caller); err != nil {
		return err
	}
	ctx := httpapi.WithCaller(r.Context(), caller)
	r = r.WithContext(ctx)
	// A snapshot can take megabytes, so waiting requests must not hold one.
	slot, err := s.slots.acquireFor(w, r)
	if err != nil {
		return err
	}
	defer slot.Release()
	if w.encoder != nil { // the gateway checked the credential when the response began
		if err := catalog.CheckCredential(ctx, s.Catalog.DB); err != nil {
			return err
		}
	}
	repo, err := s.authorize(r, caller)
	if err != nil {
		return err
	}
	return h(w, r, repo)
}

// classify converts a non-nil error to a *fault.Error.
func classify(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fault.From(ctx.Err())
	case !errors.As(err, new(*fault.Error)) && (postgres.IsUnavailable(err) || postgres.IsTimeout(err)):
		return fault.Wrap(fault.Overloaded, "", err)
	}
	return fault.From(err)
}

// observe records an operation's result, which must come from classify.
func (s *Server) observe(ctx context.Context, operation string, start time.Time, err error) {
	result := "ok"
	if err != nil {
		result = "rejected"
		if f := fault.From(err); fault.HTTPStatus(f.Reason) >= http.StatusInternalServerError && f.Cause != nil {
			result = "failed"
			s.Log.LogAttrs(ctx, slog.LevelError, "git operation failed",
				slog.String("operation", operation), slog.Any(telemetry.KeyError, f))
		}
	}
	s.durations.Record(ctx, time.Since(start).Seconds(),
		metric.WithAttributes(attribute.String("operation", operation), attribute.String("result", result)))
}
