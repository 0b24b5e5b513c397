package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/services/apiary/internal/clientcmd"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type pingCmd struct {
	command.ClientFlags `embed:""`
	Timeout             time.Duration `help:"Maximum time to wait, including retries." default:"1m" env:"-"`
}

// Run publishes an event, waits for it on a second connection, and prints how long both took.
func (c *pingCmd) Run(ctx context.Context, env command.Env) error {
	if strings.HasPrefix(c.Relay, "http") {
		return command.Usagef("ping requires a ws:// or wss:// URL in --relay")
	}
	cfg, err := c.Config(env)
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
