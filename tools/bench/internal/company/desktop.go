package company

import (
	"context"
	"errors"
	"io"

	"github.com/apiary-relay/apiary/tools/internal/sim/fixture"
	"github.com/apiary-relay/apiary/tools/internal/sim/fleet"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

const opDesktop = "Start Buzz's desktop app"

// desktopCompany gives a start the requests that it has in loadgen's reconnect storm: two open
// channels and one thread. Its only resident stays offline.
const desktopCompany = `
run_id = "desktop"
ramp = [{ users = 1, hold_secs = 1 }]
population = { humans = 1, channels_per_member = 8 }
desktop = { fraction = 1, windows = 2, threads = 1 }

[shape]
channels_per_community = 8
history_messages_per_channel = 100
thread_roots_per_channel = 1
thread_depth = 5
`

// measureDesktop returns the cost of a cold start of Buzz's desktop app, in a community of its own.
func measureDesktop(ctx context.Context, o options, pg *postgres, out io.Writer) (_ cost, err error) {
	r := &run{results: results{costs: map[string]cost{}}, options: o, out: out}
	if r.db, err = pg.create(ctx, "desktop", "template0"); err != nil {
		return cost{}, err
	}
	defer func() { err = errors.Join(err, r.db.drop(ctx)) }()
	err = r.serve(ctx, r.startDesktops)
	return r.costs[opDesktop], err
}

func (r *run) startDesktops(ctx context.Context) {
	people, err := scenario.Parse("desktop", desktopCompany)
	if err == nil {
		people.UseLocal(r.server.Addr)
		err = fixture.Seed(ctx, people, nil, io.Discard)
	}
	if err != nil {
		r.check(err)
		return
	}
	r.calibrate(ctx)
	visitors := fleet.Start(ctx, people, fleet.Options{})
	defer visitors.Stop() //nolint:contextcheck // the shutdown outlives ctx
	r.measureMedian(ctx, opDesktop, maxCalls, func(int) { r.check(visitors.Visit(ctx)) })
}
