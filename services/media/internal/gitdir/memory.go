package gitdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/panics"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// sampleInterval bounds how far git can overshoot the memory limit.
const sampleInterval = 50 * time.Millisecond

var errOutOfMemory = fault.Wrap(fault.Overloaded, "git ran out of memory; try again, or with fewer commits",
	errors.New("git processes exceeded --media.git.max-memory"))

// watchdog limits the combined memory of git processes. It measures their use, because reserving
// the worst case would allow only one request at a time. It is safe for concurrent use.
type watchdog struct {
	limit int64 // in bytes
	log   *slog.Logger

	mu      sync.Mutex
	groups  map[int]processGroup // by ID
	running bool
}

type processGroup struct {
	community tenant.ID
	kill      context.CancelCauseFunc
}

func newWatchdog(limit int64, log *slog.Logger) *watchdog {
	return &watchdog{limit: limit, log: log, groups: map[int]processGroup{}}
}

// watch counts a process group against the limit until stop is called.
func (w *watchdog) watch(ctx context.Context, id int, g processGroup) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.groups[id] = g
	if !w.running {
		w.running = true
		time.AfterFunc(sampleInterval, func() { w.sample(ctx) })
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.groups, id)
	}
}

// sample enforces the limit, and repeats until no group is left. ctx is used only for logging.
func (w *watchdog) sample(ctx context.Context) {
	w.mu.Lock()
	groups := maps.Clone(w.groups)
	w.running = len(groups) > 0
	w.mu.Unlock()
	if len(groups) == 0 {
		return
	}
	_ = panics.Catch(ctx, w.log, func() error {
		w.enforce(groups, measure(groups))
		return nil
	})
	time.AfterFunc(sampleInterval, func() { w.sample(ctx) })
}

// enforce kills the largest group of the community that uses the most memory, until the rest fit.
func (w *watchdog) enforce(groups map[int]processGroup, sizes map[int]int64) {
	for {
		var total int64
		used := map[tenant.ID]int64{}
		for id, size := range sizes {
			total += size
			used[groups[id].community] += size
		}
		if total <= w.limit {
			return
		}
		victim := slices.MaxFunc(slices.Collect(maps.Keys(sizes)), func(a, b int) int {
			return cmp.Or(cmp.Compare(used[groups[a].community], used[groups[b].community]), cmp.Compare(sizes[a], sizes[b]))
		})
		groups[victim].kill(errOutOfMemory)
		delete(sizes, victim)
	}
}

// measure returns the resident memory of each group in bytes. It excludes mapped files, which the
// kernel can reclaim. See proc_pid_statm(5).
func measure(groups map[int]processGroup) map[int]int64 {
	sizes := map[int]int64{}
	entries, _ := os.ReadDir("/proc") // only Linux has it
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		id, err := syscall.Getpgid(pid)
		if _, ok := groups[id]; err != nil || !ok {
			continue
		}
		statm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid)) // the process may have exited
		var virtual, resident, mapped int64
		if _, err := fmt.Sscan(string(statm), &virtual, &resident, &mapped); err == nil {
			sizes[id] += (resident - mapped) * int64(os.Getpagesize())
		}
	}
	return sizes
}
