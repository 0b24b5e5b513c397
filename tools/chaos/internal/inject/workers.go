package inject

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const killInterval = 2 * time.Second

// KillWorkers kills a random replica every two seconds: three of workflow, and then one of ingest. The cluster
// must restart them. Call stop once, which returns the number of kills.
func KillWorkers(ctx context.Context, cluster Cluster) (stop func() int) {
	ctx, cancel := context.WithCancel(ctx)
	total := make(chan int)
	go func() {
		kills := 0
		for lifecycle.Sleep(ctx, killInterval) {
			victims := cluster.Running("workflow")
			if kills%4 == 3 || len(victims) == 0 {
				victims = cluster.Running("ingest")
			}
			if len(victims) > 0 && cluster.Kill(victims[rand.IntN(len(victims))]) == nil { //nolint:gosec // not a secret
				kills++
			}
		}
		total <- kills
	}()
	return func() int {
		cancel()
		return <-total
	}
}
