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
	"encoding/json"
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
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/summary"
	"github.com/apiary-relay/apiary/tools/internal/wait"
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

// result is the RESULT line.
type result struct {
	Frames        int         `json:"frames"`
	Forbidden     int         `json:"forbidden"`
	Misattributed int         `json:"misattributed"`
	Gaps          int         `json:"roster_gaps"`
	P99           json.Number `json:"p99_ms"`
}

// run is the state that the participants share. Times are measured from start.
type run struct {
	cluster *local.Cluster
	huddle  string
	start   time.Time
	members []*participant

	mu sync.Mutex
	result
	joins     int
	faults    []time.Duration
	latencies []time.Duration
}

// Run runs the scenario for about the given time. The first speakers participants talk without a pause.
// It prints a table and the RESULT line, and fails on a violation.
func Run(ctx context.Context, cluster *local.Cluster, duration time.Duration, speakers int, out io.Writer) error {
	r := &run{cluster: cluster, start: time.Now()}
	// The first gateway is never killed, so an acknowledgment is never lost.
	owner := sdk.New(r.relay(0, sim.NewKey()))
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
	err := r.injectFaults(ctx, owner, duration)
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
		key := sim.NewKey()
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
		// The victims alternate between speakers and listeners.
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
	return wait.For(ctx, 50*time.Millisecond, recoveryTimeout, func() error {
		r.mu.Lock()
		waiting := slices.ContainsFunc(r.members, func(p *participant) bool { return p.lastHeard < since })
		r.mu.Unlock()
		if waiting || !r.cluster.Ready() {
			return errors.New("some participants did not get back into the huddle")
		}
		return nil
	})
}

func (r *run) markFault() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults = append(r.faults, time.Since(r.start))
}

func (r *run) report(out io.Writer) error {
	percentile := func(q float64) string { return fmt.Sprintf("%.1f", summary.Quantile(r.latencies, q).Seconds()*1000) }
	r.P99 = json.Number(percentile(0.99))
	fmt.Fprintf(out, "%d participants joined %d times; latency outside the faults: p50 %s ms, p99 %s ms (%d frames)\n",
		participants, r.joins, percentile(0.5), r.P99, len(r.latencies))
	err := summary.Print(out, r.result)
	if r.Forbidden+r.Misattributed+r.Gaps > 0 {
		return errors.New("the huddle violated its guarantees")
	}
	return err
}
