package gitdir

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// The kernel limits the heap of each git process (RLIMIT_DATA). A limit on all of them together would
// need a cgroup, which an unprivileged container cannot create. So a command starts with a small limit,
// and runs again with a larger one if it fails for lack of memory. The larger limits have few slots,
// which bounds the sum.

const (
	// OperationMemory is the memory that each open Dir may use in addition to Limits.Memory, in bytes.
	OperationMemory = 32 << 20
	// MinMemory is the least Limits.Memory, in bytes.
	MinMemory = 512 << 20
	// commandProcesses is the number of git processes that one command runs at a time, such as
	// receive-pack and index-pack. Each has its own limit.
	commandProcesses = 2
	// mediumSlots is the number of commands that can have the second limit.
	mediumSlots = 4
)

// ErrOutOfMemory means that a command failed with the largest memory limit that it may have.
var ErrOutOfMemory = fault.Wrap(fault.Invalid, "git ran out of memory; try fewer commits or smaller files",
	errors.New("a git process exceeded its share of --media.git.max-memory"))

// tier is a memory limit and the commands that have it. It is safe for concurrent use.
type tier struct {
	heap int64 // per process, in bytes
	// slots is nil if any number of commands may run.
	slots *limit.Shares
}

// newTiers returns the limits in ascending order. Three eighths of shared go to the medium slots, and
// the rest to one large slot.
func newTiers(meter metric.Meter, shared int64) []*tier {
	newTier := func(name string, total, slots int64) *tier {
		return &tier{heap: total / (slots * commandProcesses), slots: limit.NewShares(meter, name, limit.Capped(
			limit.Cap{Per: limit.PerPerson, Max: slots / 2},
			limit.Cap{Per: limit.PerCommunity, Max: slots - 1},
			limit.Cap{Per: limit.Total, Max: slots},
		))}
	}
	return []*tier{
		{heap: OperationMemory / commandProcesses},
		newTier("media.git-medium-memory", shared/8*3, mediumSlots),
		newTier("media.git-large-memory", shared/8*5, 1),
	}
}

// withSlot calls fn once the caller in ctx has a slot. Callers wait in a fair queue by community and person.
func (t *tier) withSlot(ctx context.Context, community tenant.ID, fn func() error) error {
	if t.slots == nil {
		return fn()
	}
	slot, err := t.slots.Acquire(ctx, limit.QuotaOwner{Community: community, Person: httpapi.CallerFrom(ctx).Person()}, 1)
	if err != nil {
		return err
	}
	defer slot.Release()
	return fn()
}

// allocationErrors are the parts that git's, zlib's and the C libraries' messages have in common.
var allocationErrors = [][]byte{[]byte("ut of memory"), []byte("annot allocate memory")}

// maxAllocationError is at least the length of each of allocationErrors.
const maxAllocationError = 32

// monitor passes git's output on, and notices a failed allocation. Git has no exit code for that.
type monitor struct {
	next io.Writer
	// err is the error from next.
	err         error
	outOfMemory bool
	recent      []byte
}

func (m *monitor) Write(p []byte) (n int, err error) {
	m.recent = append(m.recent[:0], m.recent[max(len(m.recent)-maxAllocationError, 0):]...)
	m.recent = append(m.recent, p...)
	if slices.ContainsFunc(allocationErrors, func(text []byte) bool { return bytes.Contains(m.recent, text) }) {
		m.outOfMemory = true
	}
	n, m.err = m.next.Write(p)
	return n, m.err
}
