package operator

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/rpc"
	"github.com/apiary-relay/apiary/pkg/serviceauth"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
	"github.com/apiary-relay/apiary/services/apiary/internal/serve"
)

const reindexPollInterval = 250 * time.Millisecond

// ReindexCmd is the "apiary reindex" command.
type ReindexCmd struct {
	Flags  `embed:""`
	Host   string `arg:"" optional:"" default:"localhost" help:"Hostname of the community. The default is localhost."`
	Search string `help:"Address of a search replica, to use a cluster instead of the local server." env:"-" placeholder:"HOST:PORT"`
}

// Run starts a rebuild and waits for it to finish. Canceling ctx does not stop the rebuild.
func (c *ReindexCmd) Run(ctx context.Context, env command.Env) error {
	return c.WithTarget(serve.Search, c.Search, func(target string, credentials *serviceauth.Credentials) error {
		conn, err := rpc.Dial(target, rpc.Deps{Credentials: credentials, Service: "search"})
		if err != nil {
			return command.Usagef("--search: %v", err)
		}
		defer conn.Close()
		if err := c.rebuild(ctx, searchv1.NewIndexServiceClient(clientConn{conn}), env); err != nil {
			return err
		}
		host := canonical(c.Host)
		return env.Print(command.Fields{"host": host, "status": "reindexed"}, "rebuilt the search index of %s", host)
	})
}

func (c *ReindexCmd) rebuild(ctx context.Context, client searchv1.IndexServiceClient, env command.Env) error {
	started, err := client.StartReindex(ctx, &searchv1.StartReindexRequest{Host: c.Host})
	if err != nil {
		return Explain("reindex "+c.Host, "search", err)
	}
	total := started.GetEvents()
	bar := progress.Count(env.Progress(), "reindexing", "events", total)
	defer func() { _ = bar.Close() }()
	for {
		lifecycle.Sleep(ctx, reindexPollInterval)
		state, err := client.GetReindex(ctx, &searchv1.GetReindexRequest{Host: c.Host})
		if err != nil {
			return Explain("wait for the rebuild, which continues in the background", "search", err)
		}
		if state.GetDone() {
			return nil
		}
		_ = bar.Set64(state.GetScanned()) // fails only if the total was too low
	}
}
