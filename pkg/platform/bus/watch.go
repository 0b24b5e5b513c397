package bus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/apiary-relay/apiary/pkg/platform/bus/buskey"
	"github.com/apiary-relay/apiary/pkg/platform/bus/internal/ordered"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	// heartbeatInterval is how often the server confirms that an idle consumer still exists.
	heartbeatInterval = 2 * time.Second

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

// Entry is the latest value of a key. The receiver owns Value.
type Entry struct {
	// Key is empty for an entry of which only Revision counts: one that is from another installation, forged,
	// or has been sent before.
	Key   string
	Value []byte
	// Deleted is true for a delete marker, which has no value.
	Deleted bool
	// Revision orders all writes to the bucket.
	Revision uint64
}

// Watcher holds the callbacks of Watch.
type Watcher struct {
	// TTL is the lifetime of an entry.
	TTL time.Duration
	// Begin is called before the latest entry of every key is sent: initially, and again whenever
	// updates may have been missed. Revisions of different epochs are not comparable.
	Begin func(epoch uint64)
	// Each is called for each entry in revision order. Entries overwritten before delivery are
	// skipped, and expirations are not reported.
	Each func(Entry)
}

// Watch streams a bucket's entries to f. It survives disconnects and waits for a missing bucket. It
// blocks until ctx is done and returns its cause.
func (b *Bus) Watch(ctx context.Context, bucket string, f Watcher) error {
	retry := newBackoff()
	w := &watch{Watcher: f}
	for {
		if err := b.awaitConnection(ctx); err != nil {
			return err
		}
		start := time.Now()
		err := b.watchOnce(ctx, bucket, w)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		b.log.LogAttrs(ctx, slog.LevelDebug, "restarting bucket watch", slog.String("bucket", bucket), slog.Any("error", err))
		if time.Since(start) > maxBackoff {
			retry.Reset()
		}
		if !lifecycle.Sleep(ctx, retry.NextBackOff()) {
			return context.Cause(ctx)
		}
	}
}

// watch is the state that outlives a consumer, so that an entry that was replayed stays ignored.
type watch struct {
	Watcher
	key    *sealing
	reader *buskey.Reader
}

// watchOnce reads from one server-side consumer until an error occurs. The client's key-value
// watcher does not fit: when a bucket is recreated, it continues from its old revision and so misses
// entries without reporting it.
func (b *Bus) watchOnce(ctx context.Context, bucket string, w *watch) error {
	ctx, release := b.untilChanged(ctx)
	defer release()
	if key := b.key.Load(); key != w.key {
		w.key = key
		w.reader = key.NewStoreReader(w.TTL)
	}
	stream := bucketStreamPrefix + bucket
	before, err := b.fetchState(ctx, bucket)
	if err != nil {
		return err
	}
	consumer, err := b.createConsumer(ctx, stream, jetstream.ConsumerConfig{
		FilterSubject: bucketSubject(bucket, ">"), DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy,
	})
	if err != nil {
		return err
	}
	name := consumer.CachedInfo().Name
	defer b.deleteConsumer(ctx, stream, name)
	after, err := b.fetchState(ctx, bucket)
	if err != nil {
		return err
	}
	if before.Epoch != after.Epoch {
		return errRestart
	}
	messages, err := consumer.Messages(jetstream.PullHeartbeat(heartbeatInterval))
	if err != nil {
		return fmt.Errorf("read bucket %s: %w", bucket, translate(err))
	}
	defer messages.Stop()
	w.Begin(after.Epoch)
	for received := uint64(1); ; received++ {
		msg, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		meta, err := msg.Metadata()
		if err != nil {
			return fmt.Errorf("read entry's revision: %w", err)
		}
		if meta.Sequence.Consumer != received {
			return errRestart // a message was lost in transit
		}
		var entry Entry
		if plain, err := w.reader.Open(msg.Subject(), msg.Data()); err == nil {
			entry = decodeEntry(plain)
		}
		entry.Revision = meta.Sequence.Stream
		w.Each(entry)
	}
}

// deleteConsumer is best effort: the server also deletes inactive consumers.
func (b *Bus) deleteConsumer(ctx context.Context, stream, consumer string) {
	if !b.Connected() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
	defer cancel()
	err := b.client.Load().js.DeleteConsumer(ctx, stream, consumer)
	if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		b.log.LogAttrs(ctx, slog.LevelDebug, "failed to delete consumer", slog.String("stream", stream),
			slog.Any("error", err))
	}
}

func (b *Bus) createConsumer(
	ctx context.Context, stream string, cfg jetstream.ConsumerConfig,
) (jetstream.Consumer, error) {
	consumer, err := ordered.Create(ctx, b.client.Load().js, stream, cfg)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		b.log.LogAttrs(ctx, slog.LevelWarn, "consumer creation timed out, retrying", slog.String("stream", stream))
	}
	return consumer, translate(err)
}
