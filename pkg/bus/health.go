package bus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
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

// Layout describes how a stream is partitioned and replicated.
type Layout struct {
	Partitions uint32
	Replicas   int
	// Clustered reports whether NATS runs as a cluster.
	Clustered bool
	// Offline names the servers whose replicas have stopped responding to the leader.
	Offline []string
}

// StreamLayout fetches a stream's layout.
func (b *Bus) StreamLayout(ctx context.Context, name string) (Layout, error) {
	stream, err := b.js.Stream(ctx, name)
	if err != nil {
		return Layout{}, fmt.Errorf("read stream %s: %w", name, translate(err))
	}
	info := stream.CachedInfo()
	partitions, _ := strconv.ParseUint(info.Config.Metadata[metaPartitions], 10, 32) // 0 if it is missing
	layout := Layout{Partitions: uint32(partitions), Replicas: info.Config.Replicas}
	if info.Cluster != nil {
		layout.Clustered = info.Cluster.Name != ""
		for _, peer := range info.Cluster.Replicas {
			if peer.Offline || peer.Active > apiTimeout { // NATS takes minutes to notice a crash
				layout.Offline = append(layout.Offline, peer.Name)
			}
		}
	}
	return layout, nil
}
