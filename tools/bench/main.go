// Command bench benchmarks real Apiary processes over real sockets, with durable commits.
//
//	bench compare    the cost of writes and queries, compared with another commit and other relays
//	bench company    what everyday operations cost with 100 members and with 10,000
//	bench history    what everyday reads cost in a company's first month and in its third year
//	bench cost       what a person who is online costs, alone or compared with another commit
//	bench features   how long Git, workflows, groups, files, bulk work and the CLI take, each beside a baseline
//	bench mattermost what a person's day costs, compared with a running Mattermost
//	bench scaleout   how 1, 2 and 4 replicas of every service divide the work of one company
//	bench spread     the highest delivery rate on 1, 2 and 4 fanout replicas under a CPU quota
//
// Each prints a table and then a final line with "RESULT" and the measurements as JSON.
//
// A benchmark fails on incorrect results, such as a lost or duplicated event. There are no speed
// targets. Clients and server share the machine's CPUs, so use the results to compare runs, not to
// plan capacity.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/apiary-relay/apiary/tools/bench/internal/company"
	"github.com/apiary-relay/apiary/tools/bench/internal/compare"
	"github.com/apiary-relay/apiary/tools/bench/internal/features"
	"github.com/apiary-relay/apiary/tools/bench/internal/mattermost"
	"github.com/apiary-relay/apiary/tools/bench/internal/online"
	"github.com/apiary-relay/apiary/tools/bench/internal/spread"
	"github.com/apiary-relay/apiary/tools/internal/cli"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const synopsis = "usage: bench compare|company|history|cost|features|mattermost|scaleout|spread [flags]"

func main() { cli.Main("bench", command) }

// command dispatches to the benchmark that args selects.
func command(ctx context.Context, args []string, out, _ io.Writer) error {
	if len(args) == 0 {
		return errors.New("missing benchmark name\n" + synopsis)
	}
	if err := local.RaiseFileLimit(); err != nil {
		return err
	}
	name := args[0]
	args = args[1:]
	switch name {
	case "compare":
		return compare.Run(ctx, args, out)
	case "company":
		return company.Run(ctx, args, out)
	case "history":
		return company.RunHistory(ctx, args, out)
	case "cost":
		return online.RunCost(ctx, args, out)
	case "features":
		return features.Run(ctx, args, out)
	case "mattermost":
		return mattermost.Run(ctx, args, out)
	case "scaleout":
		return online.RunScaleout(ctx, args, out)
	case "spread":
		return spread.Run(ctx, args, out)
	case "-h", "-help", "--help":
		fmt.Fprintln(out, synopsis)
		return nil
	}
	return fmt.Errorf("unknown benchmark %q\n%s", name, synopsis)
}
