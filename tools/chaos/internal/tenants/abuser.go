package tenants

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	agents = 3
	// ownConnections is the number of connections that use the person's own key.
	ownConnections = 8
	// retryDelay follows a refused request. It keeps the client from taking the CPUs of the cluster, which
	// runs on the same machine.
	retryDelay = 250 * time.Millisecond
)

// abuser is a person with several connections and agents, all at one IP address.
type abuser struct {
	// users starts with the person's connections. The agents follow.
	users []*user
	// pack and tip are set by the attack that needs them.
	pack   []byte
	tip    string
	images atomic.Int64

	served, refused atomic.Int64
	lastRefusal     atomic.Value // a string
}

func newAbuser(ctx context.Context, address string) (_ *abuser, err error) {
	owner := sim.NewKey()
	ab := &abuser{}
	for i := 0; i < ownConnections+agents && err == nil; i++ {
		err = ab.add(ctx, client.Config{Addr: address, Key: owner}, i >= ownConnections)
	}
	if err == nil {
		_, err = ab.users[0].Publish(ctx, nostr.KindJoinRequest, "", nostr.Tag{"h", sharedChannel})
	}
	if err != nil {
		ab.close()
		return nil, err
	}
	return ab, nil
}

// add connects with cfg.Key, or with a new agent of that key.
func (ab *abuser) add(ctx context.Context, cfg client.Config, asAgent bool) error {
	if asAgent {
		agent := sim.NewKey()
		attestation, err := auth.Attest(cfg.Key, agent.PubKey(), "")
		if err != nil {
			return err
		}
		cfg.Key = agent
		cfg.AuthTags = nostr.Tags{attestation}
	}
	u, err := connect(ctx, cfg, abusedHost, net.IPv4(127, 0, 0, 2))
	if err == nil {
		ab.users = append(ab.users, u)
	}
	return err
}

func (ab *abuser) close() {
	for _, u := range ab.users {
		u.Close()
	}
}

// flood repeats the attack's request on every connection until stop is called.
func (ab *abuser) flood(ctx context.Context, a attack) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, u := range ab.users {
		for range a.concurrency {
			running.Go(func() {
				for ctx.Err() == nil {
					ab.record(ctx, a.request(ab, ctx, u))
				}
			})
		}
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func (ab *abuser) record(ctx context.Context, err error) {
	switch {
	case err == nil:
		ab.served.Add(1)
	case ctx.Err() == nil:
		ab.refused.Add(1)
		ab.lastRefusal.Store(err.Error())
		lifecycle.Sleep(ctx, retryDelay)
	}
}
