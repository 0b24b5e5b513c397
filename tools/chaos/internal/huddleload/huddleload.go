// Package huddleload fills a huddle on a local cluster, kills gateways and removes members, and checks
// what the participants hear. It counts three violations:
//
//   - forbidden: a participant heard a frame that was sent after its removal was acknowledged, or another
//     participant heard such a frame from it.
//   - misattributed: a frame's index and epoch named another peer than its sender, or none.
//   - roster_gaps: a joined or left message skipped a revision.
package huddleload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	channel      = "standup"
	participants = 25
	// A round kills a gateway, and later removes a member and adds it again.
	roundStep = 3 * time.Second
	// settleTime is how long after a fault the latency is not measured.
	settleTime = 1500 * time.Millisecond
	// recoveryTimeout is how long the room gets to be complete again.
	recoveryTimeout = time.Minute
)

// run is the state that the participants share. Times are measured from start.
type run struct {
	cluster *local.Cluster
	huddle  string
	start   time.Time
	members []*participant

	mu                                     sync.Mutex
	frames, forbidden, misattributed, gaps int
	joins                                  int
	faults                                 []time.Duration
	latencies                              []time.Duration
}

// Run runs the scenario for about the given time. The first speakers participants talk without a pause.
// It prints a table and the RESULT line, and fails on a violation.
func Run(ctx context.Context, cluster *local.Cluster, duration time.Duration, speakers int, out io.Writer) error {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return err
	}
	r := &run{cluster: cluster, start: time.Now()}
	// The first gateway is never killed, so an acknowledgment is never lost.
	owner := sdk.New(r.relay(0, key))
	defer owner.Close()
	if err := r.setUp(ctx, owner); err != nil {
		return err
	}
	r.markFault() // everybody joins at once
	talkCtx, hangUp := context.WithCancel(ctx)
	var talking sync.WaitGroup
	for i, p := range r.members {
		talking.Go(func() { p.attend(talkCtx, i < speakers) })
	}
	err = r.injectFaults(ctx, owner, duration)
	hangUp()
	talking.Wait()
	return errors.Join(err, r.report(out))
}

func (r *run) relay(gateway int, key *nostr.SecretKey) client.Config {
	gateways := r.cluster.Plan.Gateways
	return client.Config{URL: "ws://localhost", Addr: gateways[gateway%len(gateways)].Address, Key: key}
}

func (r *run) setUp(ctx context.Context, owner *sdk.Client) error {
	create := sdk.CreateChannel(sdk.ChannelOptions{ID: channel, Name: channel, Private: true})
	_, err := owner.Publish(ctx, create)
	if err != nil {
		return err
	}
	for i := range participants {
		key, err := nostr.GenerateSecretKey()
		if err != nil {
			return err
		}
		r.members = append(r.members, &participant{run: r, number: i, key: key, name: key.PubKey().String()})
		if _, err := owner.Publish(ctx, sdk.AddMember(channel, key.PubKey(), "member")); err != nil {
			return err
		}
	}
	r.huddle, err = owner.StartHuddle(ctx, channel)
	return err
}

func (r *run) injectFaults(ctx context.Context, owner *sdk.Client, duration time.Duration) error {
	gateways := r.cluster.Plan.Gateways[1:]
	for round := 0; ; round++ {
		if err := r.awaitFullRoom(ctx); err != nil || time.Since(r.start) > duration {
			return err
		}
		lifecycle.Sleep(ctx, roundStep)
		r.markFault()
		if err := r.cluster.Kill(gateways[round%len(gateways)].Spec.Name); err != nil {
			return err
		}
		lifecycle.Sleep(ctx, roundStep)
		// Speakers and listeners take turns.
		victim := r.members[(round/2+round%2*participants/2)%participants]
		if err := r.suspend(ctx, owner, victim); err != nil {
			return err
		}
	}
}

// suspend removes a participant from the channel for one step.
func (r *run) suspend(ctx context.Context, owner *sdk.Client, p *participant) error {
	r.markFault()
	if _, err := owner.Publish(ctx, sdk.RemoveMember(channel, p.key.PubKey())); err != nil {
		return err
	}
	r.mu.Lock()
	p.absences = append(p.absences, absence{from: time.Since(r.start), until: time.Hour})
	r.mu.Unlock()
	lifecycle.Sleep(ctx, roundStep)
	r.markFault()
	r.mu.Lock()
	p.absences[len(p.absences)-1].until = time.Since(r.start)
	r.mu.Unlock()
	_, err := owner.Publish(ctx, sdk.AddMember(channel, p.key.PubKey(), "member"))
	return err
}

// awaitFullRoom waits until all processes are up and every participant has heard a frame since the call.
func (r *run) awaitFullRoom(ctx context.Context) error {
	since := time.Since(r.start)
	for time.Since(r.start) < since+recoveryTimeout {
		r.mu.Lock()
		waiting := slices.ContainsFunc(r.members, func(p *participant) bool { return p.lastHeard < since })
		r.mu.Unlock()
		if !waiting && r.cluster.Ready() {
			return nil
		}
		if !lifecycle.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
	}
	return errors.New("some participants did not get back into the huddle")
}

func (r *run) markFault() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults = append(r.faults, time.Since(r.start))
}

func (r *run) report(out io.Writer) error {
	slices.Sort(r.latencies)
	percentile := func(p int) float64 {
		if len(r.latencies) == 0 {
			return 0
		}
		return r.latencies[len(r.latencies)*p/100].Seconds() * 1000
	}
	fmt.Fprintf(out, "%d participants joined %d times; latency outside the faults: p50 %.1f ms, p99 %.1f ms (%d frames)\n",
		participants, r.joins, percentile(50), percentile(99), len(r.latencies))
	fmt.Fprintf(out, `RESULT {"frames":%d,"forbidden":%d,"misattributed":%d,"roster_gaps":%d,"p99_ms":%.1f}`+"\n",
		r.frames, r.forbidden, r.misattributed, r.gaps, percentile(99))
	if r.forbidden+r.misattributed+r.gaps > 0 {
		return errors.New("the huddle violated its guarantees")
	}
	return nil
}
