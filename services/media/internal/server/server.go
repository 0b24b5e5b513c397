// Package server implements the Blossom endpoints and the media administration API. The gateway
// resolves the community, adds CORS headers and forwards requests through package httpapi.
package server

import (
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/felixge/httpsnoop"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/safehttp"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/inspect"
	"github.com/apiary-relay/apiary/services/media/internal/members"
	"github.com/apiary-relay/apiary/services/media/internal/spool"
)

// Config holds the settings of the HTTP endpoints.
type Config struct {
	MaxBlobSize int64         `help:"Maximum size of an uploaded file, up to 5GiB." default:"500MiB" type:"size"`
	AllowTypes  []string      `help:"Media types to accept, such as image/* or application/pdf." default:"*/*" advanced:""`
	DenyTypes   []string      `help:"Media types to reject even if they are allowed. The default lists executables and installers." default:"application/vnd.microsoft.portable-executable,application/x-elf,application/x-executable,application/x-sharedlib,application/x-mach-binary,application/x-ms-installer,application/vnd.android.package-archive" advanced:""`
	MaxUploads  int           `help:"Maximum number of concurrent uploads per replica. A community may use half, an IP address a quarter, and a person an eighth." default:"128" min:"8" advanced:""`
	UploadRate  int           `help:"Maximum uploads per minute for each person with their agents, per replica. 0 disables the limit." default:"120" min:"0" advanced:""`
	MirrorAllow []string      `help:"Internal host names, IP addresses and CIDR prefixes that PUT /mirror may fetch from, in addition to public addresses." advanced:""`
	RedirectTTL time.Duration `help:"Redirect downloads to signed S3 URLs that are valid for this long. 0 serves downloads directly." default:"0s" min:"0" advanced:""`
}

// Deps holds the server's dependencies. All are required.
type Deps struct {
	Catalog *catalog.Catalog
	Spool   *spool.Spool
	Members *members.Checker
	Log     *slog.Logger
	Meter   metric.Meter
}

type server struct {
	Deps
	cfg Config

	inspector    *inspect.Inspector
	mirrorClient *http.Client
	slots        *uploadSlots
	uploadRate   *limit.Shares

	requests       metric.Float64Histogram
	sent, received metric.Int64Counter
	activeUploads  metric.Int64UpDownCounter
}

// Server handles the requests that the gateway forwards.
type Server struct {
	http.Handler
	// Importer stores files for the operator.
	Importer *Importer
}

// New returns a Server.
func New(cfg Config, deps Deps) (*Server, error) {
	mirrorClient, err := safehttp.New(safehttp.Config{
		Timeout: mirrorTimeout, MaxRedirects: maxMirrorRedirects, MaxResponseBytes: cfg.MaxBlobSize,
		Allow: cfg.MirrorAllow, AllowFlag: "--media.mirror-allow",
	})
	if err != nil {
		return nil, err
	}
	s := &server{
		Deps: deps, cfg: cfg, mirrorClient: mirrorClient,
		inspector: inspect.New(),
		// A share must fit a file and the copy without its metadata.
		slots: newUploadSlots(deps.Meter, int64(cfg.MaxUploads), deps.Spool.Size(), 2*cfg.MaxBlobSize),
		uploadRate: limit.NewShares(deps.Meter, "media.upload-rate",
			limit.Rated(limit.Rate{Per: limit.PerPerson, PerSecond: float64(cfg.UploadRate) / 60, Burst: cfg.UploadRate})),
	}
	mux := http.NewServeMux()
	for pattern, h := range s.routes() {
		mux.Handle(pattern, s.serve(h))
	}
	return &Server{httpapi.Receive(mux), &Importer{server: s}}, s.initMetrics()
}

func (s *server) routes() map[string]handler {
	return map[string]handler{
		"GET /{blob}":        s.download,
		"GET /media/{blob}":  s.download,
		"DELETE /{blob}":     s.delete,
		"GET /list/{pubkey}": s.list,
		"HEAD /upload":       s.preflight(uploadRoute),
		"PUT /upload":        s.upload(uploadRoute),
		"HEAD /media":        s.preflight(mediaRoute),
		"PUT /media":         s.upload(mediaRoute),
		"PUT /media/upload":  s.upload(buzzRoute),
		"PUT /mirror":        s.upload(mirrorRoute),

		"GET /api/media/usage":             s.admin(s.usage),
		"GET /api/media/settings":          s.admin(s.settings),
		"PUT /api/media/settings":          s.admin(s.updateSettings),
		"PUT /api/media/blocked/{blob}":    s.admin(s.setBlocked),
		"DELETE /api/media/blocked/{blob}": s.admin(s.setBlocked),
	}
}

func (s *server) initMetrics() error {
	var errs [4]error
	s.requests, errs[0] = s.Meter.Float64Histogram("apiary_media_request_duration", metric.WithUnit("s"),
		metric.WithDescription("Request latency including the transfer, by route and HTTP status."),
		metric.WithExplicitBucketBoundaries(0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10, 60, 300))
	s.sent, errs[1] = s.Meter.Int64Counter("apiary_media_sent", metric.WithUnit("By"),
		metric.WithDescription("Response body bytes sent."))
	s.received, errs[2] = s.Meter.Int64Counter("apiary_media_received", metric.WithUnit("By"),
		metric.WithDescription("Bytes of completely received uploads."))
	s.activeUploads, errs[3] = s.Meter.Int64UpDownCounter("apiary_media_active_uploads",
		metric.WithDescription("Uploads in progress."))
	return errors.Join(errs[:]...)
}

// handler either writes a response or returns an error.
type handler func(http.ResponseWriter, *http.Request) error

func (s *server) serve(h handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		m := httpsnoop.CaptureMetricsFn(w, func(w http.ResponseWriter) {
			if err := h(w, r); err != nil {
				s.fail(w, r, err)
			}
		})
		s.sent.Add(r.Context(), m.Written)
		s.requests.Record(r.Context(), m.Duration.Seconds(),
			metric.WithAttributes(attribute.String("route", r.Pattern), attribute.Int("status", m.Code)))
	}
}

// statusError is a client-facing error with an HTTP status that no fault.Reason maps to.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string { return e.message }

func (s *server) fail(w http.ResponseWriter, r *http.Request, err error) {
	e, ok := errors.AsType[*statusError](err)
	switch {
	case ok:
	case errors.Is(err, inspect.ErrTooLarge), errors.Is(err, inspect.ErrNotStripped):
		e = &statusError{http.StatusUnprocessableEntity, err.Error()}
	default:
		f := fault.From(err)
		switch {
		case r.Context().Err() != nil:
			f = fault.New(fault.Canceled, "")
		case !errors.As(err, new(*fault.Error)) && (postgres.IsUnavailable(err) || postgres.IsTimeout(err)):
			f = fault.Wrap(fault.Overloaded, "", err)
		}
		e = &statusError{httpapi.PrepareError(w.Header(), f), fault.Message(f)}
		if e.status >= http.StatusInternalServerError && f.Cause != nil {
			logged := *f
			logged.Cause = catalog.RedactHashes(f.Cause)
			s.Log.LogAttrs(r.Context(), slog.LevelError, "media request failed",
				slog.String("route", r.Pattern), slog.Any(telemetry.KeyError, &logged))
		}
	}
	if r.ContentLength != 0 {
		w.Header().Set("Connection", "close") // respond without waiting for the rest of the body
	}
	w.Header().Set("X-Reason", strings.Map(printableASCII, e.message))
	httpapi.Error(w, e.status, e.message)
}

// printableASCII replaces the characters that are not safe in a header value.
func printableASCII(r rune) rune {
	if r < ' ' || r > '~' {
		return '?'
	}
	return r
}
