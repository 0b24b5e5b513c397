package submit

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/fairqueue"
)

// bytesPerSlot makes large events use more of a community's window, which therefore also limits the
// community's share of ingest's memory.
const bytesPerSlot = 8 << 10

func slotsFor(raw []byte) int { return 1 + len(raw)/bytesPerSlot }

func (j *job) slots() int { return slotsFor(j.Event.GetRaw()) }

// queue holds a stream's unsent jobs. It is round-robin across communities, and across affinities
// within each. A community with a full window is passed over, so one whose commits are stalled
// cannot fill the stream. The zero value is empty. It is not safe for concurrent use.
type queue struct {
	jobs     map[int64]*fairqueue.Queue[uint64, *job] // by community; has no empty queues
	order    []int64                                  // the keys of jobs, next first
	inFlight map[int64]int                            // slots by community; has no zero entries
}

func (q *queue) empty() bool { return len(q.order) == 0 }

func (q *queue) push(j *job) {
	if q.jobs == nil {
		q.jobs = make(map[int64]*fairqueue.Queue[uint64, *job])
		q.inFlight = make(map[int64]int)
	}
	community := j.Event.GetCommunity()
	if q.jobs[community] == nil {
		q.jobs[community] = new(fairqueue.Queue[uint64, *job])
		q.order = append(q.order, community)
	}
	q.jobs[community].Push(j.Affinity, j)
}

// peek returns the next job of a community with fewer than window slots in flight, or nil.
func (q *queue) peek(window int) *job {
	for range len(q.order) {
		community := q.order[0]
		if q.inFlight[community] < window {
			return q.jobs[community].Peek()
		}
		q.order = append(q.order[1:], community)
	}
	return nil
}

// pop removes the job that peek just returned. It counts as in flight until release is called.
func (q *queue) pop() *job {
	community := q.order[0]
	j := q.jobs[community].Pop()
	q.inFlight[community] += j.slots()
	q.order = q.order[1:]
	if q.jobs[community].Empty() {
		delete(q.jobs, community)
	} else {
		q.order = append(q.order, community)
	}
	return j
}

func (q *queue) release(j *job) {
	community := j.Event.GetCommunity()
	q.inFlight[community] -= j.slots()
	if q.inFlight[community] == 0 {
		delete(q.inFlight, community)
	}
}

// remove removes and returns the unsent jobs that satisfy match.
func (q *queue) remove(match func(*job) bool) (removed []*job) {
	q.order = slices.DeleteFunc(q.order, func(community int64) bool {
		jobs := q.jobs[community]
		removed = append(removed, jobs.Remove(match)...)
		if jobs.Empty() {
			delete(q.jobs, community)
		}
		return jobs.Empty()
	})
	return removed
}
