package ha

import (
	"context"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/wait"
)

// Scenario is a named script.
type Scenario struct {
	name     string
	script   func(*run, context.Context) error
	churners int // per private channel
}

func scenarios() []Scenario {
	return []Scenario{
		{"sync-failover", (*run).syncFailover, 0},
		{"async-failover", (*run).asyncFailover, 0},
		{"restore", (*run).restore, 0},
		{"freeze-head", (*run).freezeHead, 0},
		{"kill-leader", func(r *run, ctx context.Context) error { return r.killNATS(ctx, 1) }, 1},
		{"freeze-leader", (*run).freezeLeader, 1},
		{"lose-quorum", func(r *run, ctx context.Context) error { return r.killNATS(ctx, 2) }, 1},
	}
}

const (
	// steadyTime is how long clients run before and after a fault.
	steadyTime = 2 * time.Second
	outageTime = 10 * time.Second
	// freezeTime is well above the time of an election, so that a stall shows in the pause.
	freezeTime = 25 * time.Second
)

type step = func(context.Context) error

func sleep(d time.Duration) step {
	return func(ctx context.Context) error { return wait.Sleep(ctx, d) }
}

// retry repeats s until it succeeds, for up to a minute.
func retry(ctx context.Context, s step) error {
	return wait.For(ctx, time.Second/4, time.Minute, func() error { return s(ctx) })
}

// mark returns a step that records the current time.
func (r *run) mark(at *time.Duration) step {
	return func(context.Context) error {
		*at = r.log.Now()
		return nil
	}
}

// rewind returns a step that tells the checker that s may lose events that were already delivered.
func (r *run) rewind(s step) step {
	return func(ctx context.Context) error {
		defer r.log.BeginFault(checker.Rewind, "postgres")()
		return s(ctx)
	}
}

// startLoad starts the publishers, which run until the script returns.
func (r *run) startLoad(ctx context.Context) error {
	r.background.Go(func() error { return r.clients.Run(ctx) })
	return sleep(steadyTime)(ctx)
}

// syncFailover retries an event that committed only on the primary. The load starts afterward,
// because a batch that contains new events waits for the standby anyway.
func (r *run) syncFailover(ctx context.Context) error {
	pg := r.Cluster.Pair
	if err := pg.CutReplication(ctx); err != nil {
		return err
	}
	r.background.Go(func() error { return r.clients.PublishOne(context.WithoutCancel(ctx)) })
	return wait.Steps(ctx, sleep(2*CommitTimeout), r.startLoad, pg.Crash, r.rewind(pg.Failover), sleep(steadyTime))
}

// asyncFailover loses a membership change, so that the next removal reuses its ACL version.
func (r *run) asyncFailover(ctx context.Context) error {
	pg := r.Cluster.Pair
	return wait.Steps(ctx, r.startLoad, r.mark(&r.rewindFrom), pg.CutReplication, pg.MakeAsynchronous,
		r.clients.AddIdleMember, sleep(steadyTime), pg.Crash, r.mark(&r.rewindUntil), r.rewind(pg.Failover),
		r.clients.RemoveSubscriber, sleep(steadyTime))
}

// restore loses a membership change and a community that still has a subscriber. It then publishes
// to a new community, which that subscriber must not see.
func (r *run) restore(ctx context.Context) error {
	pg := r.Cluster.Pair
	if err := wait.Steps(ctx, r.startLoad, r.mark(&r.rewindFrom)); err != nil {
		return err
	}
	dump, err := pg.Dump(ctx)
	if err != nil {
		return err
	}
	key := sim.NewKey()
	reader, err := r.joinNewCommunity(ctx, "lost.localhost", key)
	if err != nil {
		return err
	}
	defer reader.Close()
	sub, err := reader.Subscribe(ctx, nostr.Filter{Kinds: []nostr.Kind{nostr.KindText}})
	if err != nil {
		return err
	}
	err = wait.Steps(ctx, r.clients.AddIdleMember, sleep(steadyTime), pg.Crash, r.mark(&r.rewindUntil),
		r.rewind(func(ctx context.Context) error { return pg.Restore(ctx, dump) }), r.clients.RemoveSubscriber)
	if err != nil {
		return err
	}
	other, err := r.joinNewCommunity(ctx, "new.localhost", key)
	if err != nil {
		return err
	}
	defer other.Close()
	if err := (writer{Client: other, key: key}).publish(ctx, nostr.KindText); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, steadyTime)
	defer cancel()
	if _, err := sub.Next(ctx); err == nil {
		r.leaked++
	}
	<-ctx.Done()
	return nil
}

func (r *run) joinNewCommunity(ctx context.Context, host string, key *nostr.SecretKey) (c *client.Client, err error) {
	err = retry(ctx, func(ctx context.Context) (err error) {
		if err = r.Cluster.CreateCommunity(ctx, host); err == nil {
			c, err = client.Connect(ctx, client.Config{URL: "ws://" + host, Addr: r.Clients.Gateways[0].Address, Key: key})
		}
		return err
	})
	return c, err
}

// killNATS kills n nodes, including the leader of the presence bucket, and restarts them later.
func (r *run) killNATS(ctx context.Context, n int) error {
	if err := r.startLoad(ctx); err != nil {
		return err
	}
	nodes, err := r.Cluster.AwaitPresence(ctx)
	if err != nil {
		return err
	}
	for _, name := range nodes[:n] {
		end := r.log.BeginFault(checker.Kill, name)
		if err := r.Cluster.Kill(name); err != nil {
			return err
		}
		end()
	}
	lifecycle.Sleep(ctx, outageTime)
	for _, name := range nodes[:n] {
		if err := r.Cluster.Join(ctx, name); err != nil {
			return err
		}
	}
	return wait.Steps(ctx, r.awaitPresence, sleep(steadyTime))
}

func (r *run) freezeLeader(ctx context.Context) error {
	if err := r.startLoad(ctx); err != nil {
		return err
	}
	nodes, err := r.Cluster.AwaitPresence(ctx)
	if err != nil {
		return err
	}
	if err := r.Cluster.Pause(nodes[0]); err != nil {
		return err
	}
	lifecycle.Sleep(ctx, freezeTime)
	if err := r.Cluster.Resume(nodes[0]); err != nil {
		return err
	}
	return sleep(steadyTime)(ctx)
}

func (r *run) awaitPresence(ctx context.Context) error {
	_, err := r.Cluster.AwaitPresence(ctx)
	return err
}
