package bus_test

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
)

// Close races with publishers and, in some rounds, with a server shutdown. The test is not parallel
// because it inspects all goroutines.
func TestClose_LeaksNoGoroutines(t *testing.T) {
	const publishers = 4
	others := goleak.IgnoreCurrent()
	s := bustest.New(t)
	for round := range 20 {
		b := s.Connect(t)
		ensureBucket(t, b, time.Hour)
		if round%2 == 0 { // in odd rounds, Close races with the connection's first publish
			put(t, b, "a", []byte("x"))
		}
		var work sync.WaitGroup
		publishing := make(chan struct{}, 1)
		errs := make(chan error, publishers)
		for range publishers {
			work.Go(func() {
				for {
					select {
					case publishing <- struct{}{}:
					default:
					}
					f, err := b.PutKey(t.Context(), bucket, "a", []byte("x"))
					if err == nil {
						_, err = f.Wait(t.Context())
					}
					if err != nil {
						errs <- err
						return
					}
				}
			})
		}
		<-publishing
		if round%4 == 3 {
			s.Stop(t)
		}
		b.Close()
		work.Wait()
		for range publishers {
			require.Error(t, <-errs)
		}
		s.Stop(t)
		require.NoError(t, goleak.Find(others))
		s.Restart(t)
	}
}
