package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRun_FetchesNoJobsWhileTheReplicaYields(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	answers := make(chan bool)
	f.yields = func() bool { return <-answers }
	done := make(chan error, 1)
	go func() { done <- f.Engine.Run(t.Context(), func() {}) }()
	t.Cleanup(func() { require.NoError(t, <-done) })
	answers <- true
	answers <- true // the job queue has stopped
	id := f.trigger(f.create(onWebhook, postStep))
	answers <- true
	require.False(t, f.get(id).status.Ended())
	close(answers)
	require.Eventually(t, func() bool { return f.get(id).status.Ended() }, time.Minute, 10*time.Millisecond)
}
