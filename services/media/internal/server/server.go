// Package server implements the Blossom endpoints and the media administration API. The gateway
// resolves the community, adds CORS headers and forwards requests through package httpapi.
package server

import (
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/felixge/httpsnoop"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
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
	// Mux has all of the service's routes except for Git's.
	Mux *httpapi.Mux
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
	return &Server{s.routes(), &Importer{server: s}}, s.initMetrics()
}

func (s *server) routes() *httpapi.Mux {
	m := httpapi.NewMux(httpapi.Config{
		Service: api.Media, Log: s.Log, Meter: s.Meter, Classify: classify, Wrap: s.measure,
	})
	m.HandleRaw(s.download, api.DownloadBlob, api.DownloadBuzzBlob)
	m.HandleRaw(s.delete, api.DeleteBlob)
	m.HandleRaw(s.list, api.ListBlobs)
	m.HandleRaw(s.preflight(uploadRoute), api.CheckUpload)
	m.HandleRaw(s.upload(uploadRoute), api.UploadBlob)
	m.HandleRaw(s.preflight(mediaRoute), api.CheckMediaUpload)
	m.HandleRaw(s.upload(mediaRoute), api.UploadMedia)
	m.HandleRaw(s.upload(buzzRoute), api.UploadBuzzMedia)
	m.HandleRaw(s.upload(mirrorRoute), api.MirrorBlob)
	m.Handle(api.GetMediaUsage, s.usage)
	m.Handle(api.BlockBlob, s.setBlocked(true))
	m.Handle(api.UnblockBlob, s.setBlocked(false))
	m.Handle(api.ExportFiles, s.export)
	return m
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

// measure records the metrics of files. Git has its own.
func (s *server) measure(route *api.Route, next http.Handler) http.Handler {
	if route.Caller == api.GitClient {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m := httpsnoop.CaptureMetrics(next, w, r)
		s.sent.Add(r.Context(), m.Written)
		s.requests.Record(r.Context(), m.Duration.Seconds(),
			metric.WithAttributes(attribute.String("route", route.Pattern), attribute.Int("status", m.Code)))
	})
}

// classify also removes hashes from the error's cause, because a hash can be enough to download a file.
func classify(err error) error {
	switch {
	case errors.Is(err, inspect.ErrTooLarge):
		return httpapi.Reject(errcode.Unprocessable, err.Error())
	case errors.Is(err, inspect.ErrNotStripped):
		return httpapi.Reject(errcode.MetadataNotRemoved, err.Error())
	}
	e := *fault.From(postgres.Classify(err))
	if e.Cause != nil {
		e.Cause = catalog.RedactHashes(e.Cause)
	}
	return &e
}
