package mattermost

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/tools/internal/wait"
)

const (
	// warmUp operations precede each job at once, so that the pools' connections have prepared its statements.
	warmUp = teamSize
	// settleSeconds follow a job, and count toward it. They cover the indexing, the audit log and the notifications.
	settleSeconds = 2
	// calmSeconds precede a rest, so that the pollers have backed off.
	calmSeconds = 10
	// restSeconds is a multiple of the intervals of Apiary's pollers and pings.
	restSeconds = 30
	// operationTimeout is long enough for any slow machine.
	operationTimeout = 5 * time.Minute
)

// schedule is the size and the pace of a run.
type schedule struct {
	operations int
	// second is the unit of all pauses.
	second time.Duration
	// patience is how long a delivery, or the search index, may lag behind before it counts as lost.
	patience time.Duration
}

// used holds a server's totals, or their increase. CPU times are in milliseconds, and cpu includes postgres.
type used struct{ seconds, cpu, postgres, bytes float64 }

// plus returns u + factor × v.
func (u used) plus(factor float64, v used) used {
	return used{
		seconds: u.seconds + factor*v.seconds, cpu: u.cpu + factor*v.cpu,
		postgres: u.postgres + factor*v.postgres, bytes: u.bytes + factor*v.bytes,
	}
}

func (u used) dividedBy(n float64) used { return used{}.plus(1/n, u) }

// outcome is what a job took on one server.
type outcome struct {
	used
	operations int
	// times are those to each delivery, or else to each operation's last answer.
	times []time.Duration
}

// measurements are one server's.
type measurements struct {
	jobs map[string]outcome
	// rests are the times in which everybody was connected, and sent nothing.
	rests []used
	// memoryMiB is the latest proportional set size.
	memoryMiB float64
}

// run seeds the servers in order, and then fills in their measurements.
func (p schedule) run(ctx context.Context, log *slog.Logger, c *company, sides ...*side) error {
	for _, s := range sides {
		defer s.closeTabs()
		log.InfoContext(ctx, "building the company", slog.String("server", s.name))
		s.measured.jobs = map[string]outcome{}
		if err := s.seed(ctx, c, p); err != nil {
			return fmt.Errorf("%s: build the company: %w", s.name, err)
		}
	}
	log.InfoContext(ctx, "connecting the people")
	err := inTurn(sides, func(s *side) error { return wait.Steps(ctx, s.analyze, s.connect) })
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	if err := p.rest(ctx, sides); err != nil {
		return err
	}
	for _, j := range jobs {
		log.InfoContext(ctx, "measuring", slog.String("job", j.key))
		if err := p.measure(ctx, j, sides); err != nil {
			return fmt.Errorf("%s: %w", j.key, err)
		}
	}
	return p.rest(ctx, sides)
}

func inTurn(sides []*side, do func(*side) error) error {
	for _, s := range sides {
		if err := do(s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

func (s *side) read(ctx context.Context) (used, error) {
	total := used{seconds: float64(time.Now().UnixMicro()) / 1e6, bytes: float64(s.link.bytes.Load())}
	s.measured.memoryMiB = 0
	for _, process := range s.processes {
		usage, seconds, err := process(ctx)
		if err != nil {
			return total, err
		}
		total.cpu += 1000 * seconds
		s.measured.memoryMiB += usage.MemoryMiB
	}
	_, seconds, err := s.postgres(ctx)
	total.postgres = 1000 * seconds
	return total, err
}

// meter passes what each server has used during work to record.
func meter(ctx context.Context, sides []*side, work func() error, record func(*side, used) error) error {
	before := map[*side]used{}
	err := inTurn(sides, func(s *side) (err error) {
		before[s], err = s.read(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if err := work(); err != nil {
		return err
	}
	return inTurn(sides, func(s *side) error {
		after, err := s.read(ctx)
		if err != nil {
			return err
		}
		return record(s, after.plus(-1, before[s]))
	})
}

func (p schedule) rest(ctx context.Context, sides []*side) error {
	if err := wait.Sleep(ctx, calmSeconds*p.second); err != nil {
		return err
	}
	return meter(ctx, sides, func() error { return wait.Sleep(ctx, restSeconds*p.second) }, func(s *side, u used) error {
		s.measured.rests = append(s.measured.rests, u)
		_, err := s.ledger.take()
		return err
	})
}

// settle waits for the work and the deliveries that follow a job's last answer.
func (p schedule) settle(ctx context.Context, sides []*side) error {
	if err := wait.Sleep(ctx, settleSeconds*p.second); err != nil {
		return err
	}
	return inTurn(sides, func(s *side) error { return wait.For(ctx, p.second/10, p.patience, s.ledger.checkComplete) })
}

func (p schedule) measure(ctx context.Context, j job, sides []*side) error {
	err := inTurn(sides, func(s *side) error {
		return forEach(ctx, warmUp, warmUp, func(ctx context.Context, i int) error {
			_, err := s.perform(ctx, j, p.operations+i)
			return err
		})
	})
	if err != nil {
		return err
	}
	if err := p.settle(ctx, sides); err != nil {
		return err
	}
	answers := map[*side][]time.Duration{}
	for _, s := range sides {
		answers[s] = make([]time.Duration, p.operations)
		_, _ = s.ledger.take() // the next call repeats the error
	}
	work := func() error {
		if err := p.alternate(ctx, j, sides, answers); err != nil {
			return err
		}
		return p.settle(ctx, sides)
	}
	return meter(ctx, sides, work, func(s *side, u used) error {
		times, err := s.ledger.take()
		if len(times) == 0 {
			times = answers[s]
		}
		s.measured.jobs[j.key] = outcome{used: u, operations: p.operations, times: times}
		return err
	})
}

// alternate starts operations at the job's rate, and fills in their times. Like people, it does not wait for the
// previous operation.
func (p schedule) alternate(ctx context.Context, j job, sides []*side, answers map[*side][]time.Duration) error {
	turn := p.second / time.Duration(j.rate*len(sides))
	group, ctx := errgroup.WithContext(ctx)
	for i := range p.operations {
		for _, s := range sides {
			group.Go(func() (err error) {
				if answers[s][i], err = s.perform(ctx, j, i); err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
				return nil
			})
			if err := wait.Sleep(ctx, turn); err != nil {
				return cmp.Or(group.Wait(), err)
			}
		}
	}
	return group.Wait()
}

func (s *side) perform(ctx context.Context, j job, i int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	start := time.Now()
	err := j.do(s, ctx, i)
	return time.Since(start), err
}
