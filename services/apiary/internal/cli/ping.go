package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/services/apiary/internal/clientcmd"
)

type pingCmd struct {
	clientFlags `embed:""`
	Timeout     time.Duration `help:"Maximum time to wait, including retries." default:"1m" env:"-"`
}

// run publishes an event, waits for it on a second connection, and prints how long both took.
func (c *pingCmd) run(ctx context.Context, env env) error {
	if strings.HasPrefix(c.Relay, "http") {
		return usageError{"ping requires a ws:// or wss:// URL in --relay"}
	}
	cfg, err := c.config(env)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	trip, err := clientcmd.Ping(ctx, cfg, env.Err)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Out, "sent and received: OK after %s, delivered after %s\n",
		trip.OK.Round(100*time.Microsecond), trip.Live.Round(100*time.Microsecond))
	return err
}
