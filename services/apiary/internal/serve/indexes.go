package serve

import (
	"context"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

const (
	// indexWait is how long a start waits for the indexes, which is enough for a small database.
	indexWait = 2 * time.Second
	// indexRetryInterval is the delay after a build has failed, for example because the disk is full.
	indexRetryInterval = 10 * time.Minute
)

// buildIndexes builds the indexes that an upgrade adds, until stop is called. If that takes longer than
// indexWait, it continues in the background.
func buildIndexes(ctx context.Context, database config.Secret, log *slog.Logger) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	start := time.Now()
	go func() {
		defer close(done)
		err := postgres.BuildIndexes(ctx, database.Reveal())
		for err != nil && ctx.Err() == nil {
			log.LogAttrs(ctx, slog.LevelError, "building indexes failed, retrying", slog.Any(telemetry.KeyError, err))
			if lifecycle.Sleep(ctx, indexRetryInterval) {
				err = postgres.BuildIndexes(ctx, database.Reveal())
			}
		}
		if err == nil && time.Since(start) >= indexWait {
			log.Log(ctx, telemetry.LevelNotice, "the new indexes are built")
		}
	}()
	select {
	case <-done:
	case <-time.After(indexWait):
		log.Log(ctx, telemetry.LevelNotice, "building new indexes in the background")
	}
	return func() {
		cancel()
		<-done
	}
}
