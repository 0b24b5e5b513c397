package bus

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// A replicated memory stream loses its messages when all nodes restart. Its sequence starts over
// but its creation time stays, so positions would repeat. Only a consumer can notice that, and only
// the service that manages the stream may assign a new epoch.

const (
	renewTimeout  = 15 * time.Second
	renewInterval = 250 * time.Millisecond
)

// RenewEphemeralEpoch reports that the ephemeral stream was rolled back in epoch. It waits up to 15
// seconds for ServeEpochs to assign a later one, and reports whether that happened.
func (b *Bus) RenewEphemeralEpoch(ctx context.Context, epoch uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	for {
		if state, err := b.StreamState(ctx, subject.StreamEphemeral); err == nil && state.Epoch > epoch {
			return true
		}
		_ = b.Notify(ctx, subject.RolledBack, strconv.AppendUint(nil, epoch, 10)) // repeated until it has an effect
		if !lifecycle.Sleep(ctx, renewInterval) {
			return false
		}
	}
}

// ServeEpochs handles the reports of RenewEphemeralEpoch until ctx is done. Several processes may
// run it concurrently. It is a lifecycle.Func.
func (b *Bus) ServeEpochs(ctx context.Context, ready func()) error {
	ready()
	err := b.Listen(ctx, subject.RolledBack, func(ctx context.Context, m Msg) {
		if err := b.incrementEpoch(ctx, string(m.Data)); err != nil {
			b.log.LogAttrs(ctx, slog.LevelWarn, "failed to renew the ephemeral stream's epoch", slog.Any("error", err))
		}
	}, func(context.Context) {})
	if ctx.Err() != nil {
		return nil //nolint:nilerr // a normal shutdown
	}
	return err
}

// incrementEpoch does nothing unless reported is the ephemeral stream's current epoch.
func (b *Bus) incrementEpoch(ctx context.Context, reported string) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	stream, err := b.js.Stream(ctx, subject.StreamEphemeral)
	if err != nil {
		return translate(err)
	}
	cfg := stream.CachedInfo().Config
	epoch := createdAt(stream.CachedInfo()).UnixNano()
	if strconv.FormatInt(epoch, 10) != reported {
		return nil
	}
	if cfg.Metadata == nil {
		cfg.Metadata = map[string]string{}
	}
	cfg.Metadata[metaEpoch] = strconv.FormatInt(epoch+1, 10)
	_, err = b.js.UpdateStream(ctx, cfg)
	return translate(err)
}
