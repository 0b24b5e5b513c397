// Package media is the Blossom media service. It stores each community's files separately, in a
// directory or an S3 bucket, and serves them through the gateway.
//
// An upload passes through the internal packages in this order: server authorizes it, spool
// receives and hashes it, inspect validates it, and catalog stores it.
package media

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/commitlog"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/objstore"
	"github.com/apiary-relay/apiary/pkg/panics"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/server"
	"github.com/apiary-relay/apiary/services/media/internal/spool"
)

// collectInterval is the delay between garbage collections.
const collectInterval = 30 * time.Second

// Deps holds the service's dependencies. All are required.
type Deps struct {
	// DB is a pool on the primary that uses Role.
	DB     *pgxpool.Pool
	Agents ingestv1.AgentServiceClient
	// DataDir holds uploads in progress and, without an S3 bucket, the stored files.
	DataDir string
	Log     *slog.Logger
	Meter   metric.Meter
}

// Service is one replica of the media service.
type Service struct {
	http.Handler

	log             *slog.Logger
	catalog         *catalog.Catalog
	stored, garbage metric.Int64Gauge
}

// New builds the service. It succeeds even if Postgres or S3 is unreachable.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	objects, err := objstore.New(cfg.S3, deps.DataDir)
	if err != nil {
		return nil, err
	}
	uploads, err := spool.New(filepath.Join(deps.DataDir, "spool"), cfg.SpoolSize)
	if err != nil {
		return nil, fmt.Errorf("create upload spool: %w; set --data to a writable directory", err)
	}
	s := &Service{log: deps.Log, catalog: &catalog.Catalog{
		DB: deps.DB, Objects: objects, KeyQuota: cfg.KeyQuota, CommunityQuota: cfg.CommunityQuota,
	}}
	var errs [3]error
	s.Handler, errs[0] = server.New(cfg.Config, server.Deps{
		Catalog: s.catalog, Spool: uploads, Agents: deps.Agents, Log: deps.Log, Meter: deps.Meter,
	})
	s.stored, errs[1] = deps.Meter.Int64Gauge("apiary_media_stored", metric.WithUnit("By"),
		metric.WithDescription("Bytes counted against community quotas in the whole cluster."))
	s.garbage, errs[2] = deps.Meter.Int64Gauge("apiary_media_garbage_objects",
		metric.WithDescription("Deleted or uncommitted objects in the whole cluster."))
	return s, errors.Join(errs[:]...)
}

// Run processes purges and collects garbage until ctx is done. It implements lifecycle.Service.
func (s *Service) Run(ctx context.Context, ready func()) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		for ctx.Err() == nil {
			if err := panics.Catch(ctx, s.log, func() error { return s.collect(ctx) }); err != nil && ctx.Err() == nil {
				s.log.LogAttrs(ctx, slog.LevelWarn, "garbage collection failed", slog.Any(telemetry.KeyError, err))
			}
			lifecycle.Sleep(ctx, collectInterval)
		}
	})
	purges := &commitlog.Consumer{Name: "media", DB: s.catalog.DB, Log: s.log, Purge: s.catalog.Purge}
	return purges.Run(ctx, ready)
}

func (s *Service) collect(ctx context.Context) error {
	stored, garbage, err := s.catalog.Totals(ctx)
	if err != nil {
		return err
	}
	s.stored.Record(ctx, stored)
	s.garbage.Record(ctx, garbage)
	for {
		if n, err := s.catalog.Collect(ctx); n == 0 || err != nil {
			return err
		}
	}
}
