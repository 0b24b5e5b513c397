package fleet

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

func TestWeb_ReloadsOnlyTheVisiblePage(t *testing.T) {
	relay := &fakeRelay{}
	relay.serve(t, nil, func(ctx context.Context, s *scenario.Scenario) {
		app := sim.NewWeb(sim.NewUser(s.WebSocket(0, s.Key(scenario.Human, 0))))
		defer app.Close()
		app.UseToken("session")
		socket, err := app.Dial(ctx)
		require.NoError(t, err)
		go socket.Read(ctx)
		pagesAfter := func(step func(context.Context) error) int {
			require.NoError(t, step(ctx))
			return len(relay.matching("/api/history"))
		}

		require.Zero(t, pagesAfter(app.Reconnect), "a tab in the background")
		app.Show("general")
		require.Equal(t, 1, pagesAfter(app.Reconnect))
		require.Equal(t, 2, pagesAfter(app.Return))
		require.Equal(t, 2, pagesAfter(app.Return), "within a minute")
		lifecycle.Sleep(ctx, time.Minute)
		require.Equal(t, 3, pagesAfter(app.Return))
	})
}
