// Package ordered creates the JetStream consumers that watch a bucket.
package ordered

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	// inactiveThreshold is how long the server keeps an abandoned consumer.
	inactiveThreshold = 2 * time.Minute
	// timeoutStep is the timeout of the first attempt, and the increase for each further attempt.
	timeoutStep = 250 * time.Millisecond
	maxAttempts = 6
)

// Create creates an unreplicated consumer with the subject and start position of cfg. A cluster assigns
// it to a random node, and for minutes that can be one that has stopped responding. The first attempts
// therefore time out quickly, and only the last has the default timeout of js. Abandoned consumers expire
// on the server.
func Create(
	ctx context.Context, js jetstream.JetStream, stream string, cfg jetstream.ConsumerConfig,
) (jetstream.Consumer, error) {
	cfg.AckPolicy = jetstream.AckNonePolicy
	cfg.MaxDeliver = 1
	cfg.MemoryStorage = true
	cfg.Replicas = 1
	cfg.InactiveThreshold = inactiveThreshold
	for attempt := 1; ; attempt++ {
		timeout := time.Duration(attempt) * timeoutStep
		last := attempt == maxAttempts || js.Conn().ConnectedClusterName() == ""
		if last {
			timeout = js.Options().DefaultTimeout
		}
		cfg.Name = "ordered-" + nats.NewInbox()[len(nats.InboxPrefix):]
		attemptCtx, cancel := context.WithTimeout(ctx, timeout)
		consumer, err := js.CreateConsumer(attemptCtx, stream, cfg)
		cancel()
		if last || !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return consumer, err
		}
	}
}
