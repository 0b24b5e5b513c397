package gatewaytest

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/gateway"
)

// Control is a fake bus for revocations. A send on Resync simulates message loss.
type Control struct {
	messages chan bus.Msg
	Resync   chan struct{}
}

// NewControl returns a fake bus and an Option that installs it and disables periodic revalidation.
func NewControl() (*Control, Option) {
	c := &Control{messages: make(chan bus.Msg), Resync: make(chan struct{})}
	return c, func(h *Harness, cfg *gateway.Config) {
		h.control = c
		cfg.RevalidateInterval = 0
	}
}

// Listen implements revalidate.Bus.
func (c *Control) Listen(
	ctx context.Context, pattern string, handle func(context.Context, bus.Msg), resync func(context.Context),
) error {
	if pattern != subject.AllControl {
		return context.Canceled
	}
	for {
		select {
		case m := <-c.messages:
			handle(ctx, m)
		case <-c.Resync:
			resync(ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Revoke delivers a revocation to the gateway.
func (c *Control) Revoke(t *testing.T, community tenant.ID, r *busv1.Revocation) {
	t.Helper()
	data, err := proto.Marshal(r)
	require.NoError(t, err)
	c.messages <- bus.Msg{Subject: subject.Control(community), Data: data}
}

// Flush waits until the gateway has processed all earlier messages.
func (c *Control) Flush(community tenant.ID) {
	c.messages <- bus.Msg{Subject: subject.Control(community), Data: []byte("nonsense")}
}
