package bus

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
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
	switch info, err := b.bucketInfo(ctx, opts.Name); {
	case err == nil:
		// One misconfigured process must not take capacity away from the others.
		opts.Replicas = max(opts.Replicas, info.Config.Replicas)
		opts.MaxBytes = max(opts.MaxBytes, info.Config.MaxBytes)
	case !errors.Is(err, jetstream.ErrStreamNotFound):
		return err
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

// PutKey writes a key asynchronously. One goroutine's writes are applied in call order. value must
// not be modified until the Future has its result.
func (b *Bus) PutKey(ctx context.Context, bucket, key string, value []byte) (*Future, error) {
	return b.write(ctx, &nats.Msg{Subject: bucketSubject(bucket, key), Data: value, Header: nats.Header{}})
}

// UpdateKey is like PutKey, but the Future fails with ErrRevision unless the key's latest entry or
// delete marker has the given revision. Revision 0 requires that neither exists.
func (b *Bus) UpdateKey(ctx context.Context, bucket, key string, value []byte, revision uint64) (*Future, error) {
	return b.write(ctx, &nats.Msg{Subject: bucketSubject(bucket, key), Data: value, Header: nats.Header{
		jetstream.ExpectedLastSubjSeqHeader: []string{strconv.FormatUint(revision, 10)},
	}})
}

// DeleteKey writes a delete marker asynchronously.
func (b *Bus) DeleteKey(ctx context.Context, bucket, key string) (*Future, error) {
	return b.write(ctx, &nats.Msg{
		Subject: bucketSubject(bucket, key), Header: nats.Header{headerOperation: []string{operationDelete}},
	})
}

// Ack confirms a write.
type Ack struct {
	// Sequence is the key's new revision.
	Sequence uint64
}

// Future is the pending result of a write.
type Future struct {
	subject string
	ack     jetstream.PubAckFuture
	closed  <-chan struct{}
}

// Wait returns the result, and may be called once. Errors wrap ErrDisconnected, ErrUnacknowledged,
// ErrNoBucket or ErrRevision. If ctx is done first, Wait returns its cause. Only after ErrRevision
// is it certain that the write had no effect.
func (f *Future) Wait(ctx context.Context) (Ack, error) {
	var err error
	select {
	case ack := <-f.ack.Ok():
		return Ack{Sequence: ack.Sequence}, nil
	case err = <-f.ack.Err():
	case <-f.closed:
		err = nats.ErrConnectionClosed
	case <-ctx.Done():
		return Ack{}, context.Cause(ctx)
	}
	return Ack{}, fmt.Errorf("write %s: %w", f.subject, translate(err))
}

// write passes a message to the NATS client, which limits the number of unacknowledged messages.
func (b *Bus) write(ctx context.Context, msg *nats.Msg) (*Future, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if b.down.Load() {
		return nil, fmt.Errorf("write %s: %w", msg.Subject, ErrDisconnected)
	}
	b.closing.RLock()
	defer b.closing.RUnlock()
	select {
	case <-b.closed:
		return nil, fmt.Errorf("write %s: %w", msg.Subject, ErrDisconnected)
	default:
	}
	ack, err := b.js.PublishMsgAsync(msg)
	if err != nil {
		return nil, fmt.Errorf("write %s: %w", msg.Subject, translate(err))
	}
	return &Future{subject: msg.Subject, ack: ack, closed: b.closed}, nil
}

func bucketSubject(bucket, key string) string { return bucketSubjectPrefix + bucket + "." + key }
