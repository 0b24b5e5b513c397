package query

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

func TestJoinBatch_ReplacesAFullBatch(t *testing.T) {
	t.Parallel()
	for name, full := range map[string]struct{ polls, keys int }{
		"polls": {maxBatchPolls, 1}, "keys": {2, maxPresenceKeys / 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, err := metrics.New(noop.Meter{})
			require.NoError(t, err)
			e := New(Config{MaxQueries: 1}, Deps{Metrics: m, ObserveWait: func(context.Context, time.Time, time.Duration) {}})
			// Without a free slot or any time, a batch ends before it calls search.
			slot, err := e.slots.Acquire(t.Context(), limit.QuotaOwner{Community: 1}, 1)
			require.NoError(t, err)
			defer slot.Release()
			first := newPollBatch()
			e.polls.next[1] = first
			join := func(poll int) *pollBatch {
				keys := make([][]byte, full.keys)
				for i := range keys {
					keys[i] = fmt.Appendf(nil, "%016d%016d", poll, i)
				}
				b, _ := e.joinBatch(Caller{Community: 1, Person: nostr.PubKey(keys[0])}, keys[0], keys)
				return b
			}
			for poll := range full.polls {
				require.Same(t, first, join(poll))
			}
			require.NotSame(t, first, join(full.polls))
			<-first.done
		})
	}
}
