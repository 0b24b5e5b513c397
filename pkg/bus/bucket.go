package bus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
)

// Naming conventions of NATS key-value buckets, which are ordinary streams.
const (
	bucketStreamPrefix  = "KV_"
	bucketSubjectPrefix = "$KV."
	headerOperation     = "KV-Operation"
	operationDelete     = "DEL"
	operationPurge      = "PURGE"
)

// BucketOptions configures a key-value bucket.
type BucketOptions struct {
	Name        string
	Description string
	// TTL is the lifetime of an entry or delete marker.
	TTL time.Duration
	// MaxBytes limits the bucket's memory. Writes fail when it is full.
	MaxBytes int64
	// Replicas is the replication factor.
	Replicas int
}

// EnsureBucket creates or updates an in-memory bucket without history, but never reduces its
// replicas or size. It is idempotent, and several processes may call it concurrently.
func (b *Bus) EnsureBucket(ctx context.Context, opts BucketOptions) error {
	switch stream, err := b.js.Stream(ctx, bucketStreamPrefix+opts.Name); {
	case err == nil:
		opts.Replicas, opts.MaxBytes = b.keepCapacity(ctx, &stream.CachedInfo().Config, opts.Replicas, opts.MaxBytes)
	case !errors.Is(err, jetstream.ErrStreamNotFound):
		return fmt.Errorf("ensure bucket %s: %w", opts.Name, translate(err))
	}
	_, err := b.js.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{
		Bucket: opts.Name, Description: opts.Description, TTL: opts.TTL, MaxBytes: opts.MaxBytes, Replicas: opts.Replicas,
		History: 1, Storage: jetstream.MemoryStorage,
	})
	if err != nil {
		return fmt.Errorf("ensure bucket %s: %w", opts.Name, translate(err))
	}
	return nil
}

// PutKey writes a key asynchronously, like PublishAsync. Ack.Sequence is the new revision.
func (b *Bus) PutKey(ctx context.Context, bucket, key string, value []byte) (*Future, error) {
	return b.publish(ctx, &nats.Msg{Subject: bucketSubject(bucket, key), Data: value, Header: nats.Header{}})
}

// UpdateKey is like PutKey, but the Future fails with ErrRevision unless the key's latest entry or
// delete marker has the given revision. Revision 0 requires that neither exists.
func (b *Bus) UpdateKey(ctx context.Context, bucket, key string, value []byte, revision uint64) (*Future, error) {
	return b.publish(ctx, &nats.Msg{Subject: bucketSubject(bucket, key), Data: value, Header: nats.Header{
		jetstream.ExpectedLastSubjSeqHeader: []string{strconv.FormatUint(revision, 10)},
	}})
}

// DeleteKey writes a delete marker asynchronously.
func (b *Bus) DeleteKey(ctx context.Context, bucket, key string) (*Future, error) {
	return b.publish(ctx, &nats.Msg{
		Subject: bucketSubject(bucket, key), Header: nats.Header{headerOperation: []string{operationDelete}},
	})
}

// BucketState returns a bucket state that was requested no earlier than since. Concurrent callers
// share one request.
func (b *Bus) BucketState(ctx context.Context, bucket string, since time.Time) (State, error) {
	return b.stateSince(ctx, bucketStreamPrefix+bucket, since)
}

// Entry is the latest value of a key. The receiver owns Value.
type Entry struct {
	Key   string
	Value []byte
	// Deleted is true for a delete marker, which has no value.
	Deleted bool
	// Revision orders all writes to the bucket.
	Revision uint64
}

// Watcher holds the callbacks of Watch.
type Watcher struct {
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
	for {
		if err := b.awaitConnection(ctx); err != nil {
			return err
		}
		start := time.Now()
		err := b.watchOnce(ctx, bucket, f)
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

// watchOnce reads from one server-side consumer until an error occurs.
func (b *Bus) watchOnce(ctx context.Context, bucket string, f Watcher) error {
	ctx, release := b.untilChanged(ctx)
	defer release()
	stream := bucketStreamPrefix + bucket
	before, err := b.StreamState(ctx, stream)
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
	after, err := b.StreamState(ctx, stream)
	if err != nil {
		return err
	}
	if before.Epoch != after.Epoch {
		return errRestart
	}
	p, err := b.newPuller(stream, name, heartbeatInterval)
	if err != nil {
		return err
	}
	defer p.close()
	f.Begin(after.Epoch)
	for received := uint64(0); ; {
		msg, beat, err := p.next(ctx)
		if err != nil {
			return err
		}
		if msg == nil {
			if beat.sent != received {
				return errRestart // a message was lost in transit
			}
			continue
		}
		meta, err := msg.Metadata()
		if err != nil {
			return fmt.Errorf("read entry's revision: %w", err)
		}
		received++
		if meta.Sequence.Consumer != received {
			return errRestart
		}
		op := msg.Header.Get(headerOperation)
		f.Each(Entry{
			Key: strings.TrimPrefix(msg.Subject, bucketSubject(bucket, "")), Value: msg.Data,
			Deleted: op == operationDelete || op == operationPurge, Revision: meta.Sequence.Stream,
		})
	}
}

// deleteConsumer is best effort: the server also deletes inactive consumers.
func (b *Bus) deleteConsumer(ctx context.Context, stream, consumer string) {
	if !b.Connected() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
	defer cancel()
	err := b.js.DeleteConsumer(ctx, stream, consumer)
	if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
		b.log.LogAttrs(ctx, slog.LevelDebug, "failed to delete consumer", slog.String("stream", stream),
			slog.Any("error", err))
	}
}

func bucketSubject(bucket, key string) string { return bucketSubjectPrefix + bucket + "." + key }
