package ingest

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// ejectionTimeout limits how long a stalled NATS server delays the commits that follow an ejection.
const ejectionTimeout = 2 * time.Second

// announce notifies gateways of a revocation, and logs and returns any error. It does not retry,
// because gateways also revalidate periodically and after reconnecting to NATS.
func (s *Service) announce(ctx context.Context, r txn.Revocation) error {
	revocation := &busv1.Revocation{AclVersion: r.ACLVersion}
	switch {
	case r.Reconnect:
		revocation.Target = &busv1.Revocation_Reconnect{Reconnect: true}
	case r.All:
		revocation.Target = &busv1.Revocation_Community{Community: true}
	case r.PubKey != nil:
		revocation.Target = &busv1.Revocation_Pubkey{Pubkey: r.PubKey[:]}
	default:
		revocation.Target = &busv1.Revocation_Network{Network: r.Network.String()}
	}
	payload, err := proto.Marshal(revocation)
	if err == nil {
		err = s.bus.Notify(ctx, subject.Control(r.Community), payload)
	}
	if err != nil {
		s.log.LogAttrs(ctx, slog.LevelWarn, "failed to notify gateways of revocation", slog.Any("error", err))
	}
	return err
}

// announceRoster sends a huddle's roster to the gateways that have peers in it. It does not retry,
// because they also get the roster when they renew their leases. After an ejection it waits for NATS,
// so that audio that is sent after the command's OK cannot overtake the roster.
func (s *Service) announceRoster(ctx context.Context, roster *busv1.HuddleRoster) {
	payload, err := proto.Marshal(roster)
	if err == nil {
		err = s.bus.Notify(ctx, subject.HuddleRoster(roster.GetRoom()), payload)
	}
	if err == nil && len(roster.GetRemoved()) > 0 {
		flushCtx, cancel := context.WithTimeout(ctx, ejectionTimeout)
		defer cancel()
		err = s.bus.Flush(flushCtx)
	}
	if err != nil {
		s.sampledLog.LogAttrs(ctx, slog.LevelWarn, "failed to announce huddle roster", slog.Any("error", err))
	}
}
