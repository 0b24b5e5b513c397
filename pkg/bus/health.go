package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/bus/subject"
)

// Check reports why committed events cannot flow: there is no connection, the EVENTS stream is
// missing or has lost its quorum, or the latest publish to it failed.
func (b *Bus) Check(ctx context.Context) error {
	if !b.Connected() {
		// The client reports dial errors to a handler, and handshake errors only through LastError.
		cause := cmp.Or(b.conn.LastError(), b.connectFailure.Get(), errors.New("connecting"))
		return fmt.Errorf("%w: %w; check --nats.url, the credentials and the certificates", ErrDisconnected, cause)
	}
	stream, err := b.js.Stream(ctx, subject.StreamEvents)
	if err == nil {
		if cluster := stream.CachedInfo().Cluster; cluster != nil && cluster.Leader == "" {
			err = ErrNoStream
		}
	}
	if err != nil {
		return fmt.Errorf("read stream %s: %w; check that ingest and a quorum of NATS servers are running",
			subject.StreamEvents, translate(err))
	}
	return b.publishFailure.Get()
}

// recordPublish ignores the memory streams, whose acknowledgments would hide a full disk.
func (b *Bus) recordPublish(to string, err error) {
	if strings.HasPrefix(to, strings.TrimSuffix(subject.AllEvents, "*")) {
		b.publishFailure.Set(err)
	}
}
