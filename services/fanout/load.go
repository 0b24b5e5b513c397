package fanout

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// pollsPerReport is the time between reports of the load, as a multiple of Config.PollInterval.
const pollsPerReport = 5

// reportLoad tells the gateways how busy the replica is until ctx is done, so that they can move work from a
// saturated replica to an idle one.
func (s *Service) reportLoad(ctx context.Context) {
	for lifecycle.Sleep(ctx, lifecycle.OnTick(pollsPerReport*s.cfg.PollInterval)) {
		utilization := s.utilization()
		for _, l := range s.links.all() {
			l.Load(utilization)
		}
	}
}
