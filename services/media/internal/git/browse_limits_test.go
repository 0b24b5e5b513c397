package git

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
)

func TestWithinLimits_SaysThatACommandIsTooCostly(t *testing.T) {
	t.Parallel()
	run := func(timeout time.Duration, command func(context.Context) error) error {
		s := &Server{cfg: Config{Timeout: timeout}}
		return s.withinLimits(t.Context(), errTooCostly, command)
	}
	outOfMemory := func(context.Context) error { return gitdir.ErrOutOfMemory }
	endless := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	require.ErrorContains(t, run(time.Hour, outOfMemory), "clone the repository instead")
	require.ErrorContains(t, run(time.Nanosecond, endless), "clone the repository instead")
}
