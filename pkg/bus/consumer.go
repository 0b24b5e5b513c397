package bus

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// heartbeatInterval is how often the server reports an idle consumer's position.
	heartbeatInterval = 2 * time.Second
	// inactiveThreshold is how long the server keeps an abandoned consumer.
	inactiveThreshold = 2 * time.Minute
	// createTimeoutStep is the timeout of the first attempt to create a consumer, and the increase for
	// each further attempt.
	createTimeoutStep = 250 * time.Millisecond
	// createAttempts limits those attempts. The last one has the default API timeout.
	createAttempts = 6

	initialBackoff = 20 * time.Millisecond
	maxBackoff     = 2 * time.Second
	deleteTimeout  = time.Second
)

// errRestart makes a watch start over.
var errRestart = errors.New("consumer must be restarted")

func newBackoff() *backoff.ExponentialBackOff {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval = initialBackoff
	b.MaxInterval = maxBackoff
	b.Multiplier = 2
	return b
}

// createConsumer creates an unreplicated consumer with the subject and start position of cfg. A
// cluster assigns it to a random node, and for minutes that can be one that has stopped responding.
// The first attempts therefore time out quickly. Abandoned consumers expire on the server.
func (b *Bus) createConsumer(
	ctx context.Context, stream string, cfg jetstream.ConsumerConfig,
) (jetstream.Consumer, error) {
	cfg.AckPolicy = jetstream.AckNonePolicy
	cfg.MaxDeliver = 1
	cfg.MemoryStorage = true
	cfg.Replicas = 1
	cfg.InactiveThreshold = inactiveThreshold
	for attempt := 1; ; attempt++ {
		timeout := time.Duration(attempt) * createTimeoutStep
		last := attempt == createAttempts || b.conn.ConnectedClusterName() == ""
		if last {
			timeout = apiTimeout
		}
		cfg.Name = "ordered-" + nats.NewInbox()[len(nats.InboxPrefix):]
		attemptCtx, cancel := context.WithTimeout(ctx, timeout)
		consumer, err := b.js.CreateConsumer(attemptCtx, stream, cfg)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return consumer, translate(err)
		}
		if last {
			b.log.LogAttrs(ctx, slog.LevelWarn, "consumer creation timed out, retrying", slog.String("stream", stream))
			return nil, translate(err)
		}
	}
}
