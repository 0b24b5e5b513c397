package edge

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// The last twentieth of a gateway's connections goes only to communities that hold less than a hundredth.
// A fixed maximum per community would waste most of a gateway that serves only one.
const (
	reserveDivisor = 20
	lightDivisor   = 100
)

// NewSlots returns the pool of a gateway's WebSocket connections. A size of zero means no limit.
func NewSlots(meter metric.Meter, size int64) *limit.Shares {
	return limit.NewShares(meter, "gateway.connection-slots", limit.Capped(
		limit.Cap{Per: limit.PerCommunity, Light: max(size/lightDivisor, 1)},
		limit.Cap{Per: limit.Total, Max: size, Reserve: size / reserveDivisor},
	))
}
