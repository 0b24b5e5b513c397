package importer

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/verify"
)

// Limits of one transaction.
const (
	maxBatchEvents = 2000
	maxBatchBytes  = 1 << 20
	// maxBatchRemovals is low because removals block the community's other writers.
	maxBatchRemovals = 32
)

// targets returns the events that must be imported before ve.
func targets(ve *policy.ValidatedEvent) (ids []nostr.ID) {
	switch {
	case ve.Deletion != nil:
		return ve.Deletion.IDs
	case ve.Event.Kind != nostr.KindDeleteEvent:
		return ve.Prerequisites()
	}
	for t := range ve.Event.Tags.All("e") {
		if id, err := nostr.ParseID(t.Value()); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

func isRemoval(ve *policy.ValidatedEvent) bool {
	return ve.Deletion != nil || ve.Vanish != nil || ve.Event.Kind == nostr.KindDeleteEvent
}

// schedule sorts jobs topologically into waves of independent events, followed by the removals. It
// sets the verdict of duplicates, and defers the events that depend on a missing target that is not
// among jobs.
func schedule(jobs []*verify.Job, missing map[nostr.ID]bool) (waves [][]*verify.Job, removals []*verify.Job) {
	byID := make(map[nostr.ID]*verify.Job, len(jobs))
	for _, j := range jobs {
		if id := j.ValidatedEvent.Event.ID; byID[id] == nil {
			byID[id] = j
		} else {
			j.Verdict = policy.Duplicate
		}
	}
	next := make(map[*verify.Job]int, len(jobs)) // the first wave after a visited job
	nextAt := map[policy.Address]int{}
	// There are no cycles, because an ID is a hash that covers the targets.
	var visit func(*verify.Job) int
	visit = func(j *verify.Job) int {
		if n, visited := next[j]; visited {
			return n
		}
		ve := j.ValidatedEvent
		wave := 0
		for _, id := range targets(ve) {
			target := byID[id]
			if target != nil {
				wave = max(wave, visit(target))
			}
			if missing[id] && (target == nil || target.Verdict == deferred) {
				j.Verdict = deferred
			}
		}
		next[j] = 0
		switch {
		case j.Verdict == deferred:
		case isRemoval(ve):
			removals = append(removals, j)
		default:
			if at, ok := ve.Addressed(); ok {
				address := policy.Address{Author: ve.Event.PubKey, Coordinate: at}
				wave = max(wave, nextAt[address])
				nextAt[address] = wave + 1
			}
			if wave == len(waves) {
				waves = append(waves, nil)
			}
			waves[wave] = append(waves[wave], j)
			next[j] = wave + 1
		}
		return next[j]
	}
	for _, j := range pending(jobs) {
		visit(j)
	}
	return waves, removals
}

// split divides a wave, or the removals, into batches that events.Store.Commit accepts.
func split(jobs []*verify.Job) (batches [][]*verify.Job) {
	for len(jobs) > 0 {
		n := max(batchLen(jobs), 1)
		batches = append(batches, jobs[:n])
		jobs = jobs[n:]
	}
	return batches
}

// batchLen returns the number of leading jobs that can share a transaction.
func batchLen(jobs []*verify.Job) int {
	size := 0
	removers := map[nostr.PubKey]bool{}
	for i, j := range jobs {
		ve := j.ValidatedEvent
		size += len(ve.Raw)
		if i == maxBatchEvents || size > maxBatchBytes ||
			len(removers) == maxBatchRemovals || removers[ve.Event.PubKey] || ve.Vanish != nil {
			return i
		}
		if isRemoval(ve) {
			removers[ve.Event.PubKey] = true
		}
	}
	return len(jobs)
}
