package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/datadir"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// job is an accepted message whose reply has not been acknowledged.
type job struct {
	Message sdk.Event `json:"message"`
	// Workflow is set if a workflow sent the message.
	Workflow *workflowOrigin `json:"workflow,omitempty"`
	// Reply is set when the turn has ended.
	Reply    *sdk.Event `json:"reply,omitempty"`
	Canceled bool       `json:"canceled,omitempty"`

	interrupt func() // cancels the turn, once it has begun
}

// queue is the runner's durable state. Each change atomically rewrites one file. It is safe for
// concurrent use.
type queue struct {
	path string

	mu sync.Mutex // guards the fields below and the jobs
	// Inbox is a snapshot of the sdk.Inbox that covers exactly the messages received so far.
	Inbox json.RawMessage `json:"inbox"`
	// Jobs holds each channel's jobs, oldest first. A channel has a worker while it has an entry.
	Jobs map[string][]*job `json:"jobs"`
	// Turns is the number of turns that started on Day, a UTC date.
	Day   string `json:"day,omitempty"`
	Turns int    `json:"turns,omitempty"`
}

func openQueue(file string) (*queue, *sdk.Inbox, error) {
	q := &queue{path: file, Jobs: map[string][]*job{}}
	inbox := &sdk.Inbox{Since: time.Now().Unix()}
	data, err := os.ReadFile(filepath.Clean(file))
	if errors.Is(err, fs.ErrNotExist) {
		return q, inbox, q.skip(inbox)
	} else if err != nil {
		return nil, nil, err
	}
	if err = json.Unmarshal(data, q); err == nil {
		err = json.Unmarshal(q.Inbox, inbox)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read %s: %w; remove the file to discard the unanswered messages", file, err)
	}
	return q, inbox, nil
}

// update applies change and saves the result, together with inbox unless that is nil.
func (q *queue) update(inbox *sdk.Inbox, change func()) (err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
	if inbox != nil {
		if q.Inbox, err = json.Marshal(inbox); err != nil {
			return err
		}
	}
	data, err := json.Marshal(q)
	if err != nil {
		return err
	}
	return datadir.Replace(q.path, data)
}

// skip saves the position after a message that needs no reply.
func (q *queue) skip(inbox *sdk.Inbox) error { return q.update(inbox, func() {}) }

// push appends a job and reports whether it is the only one in its channel.
func (q *queue) push(j *job, inbox *sdk.Inbox) (first bool, err error) {
	channel := channelOf(j.Message)
	err = q.update(inbox, func() {
		q.Jobs[channel] = append(q.Jobs[channel], j)
		first = len(q.Jobs[channel]) == 1
	})
	return first, err
}

// pop removes a channel's oldest job, j, and returns the next one, if any.
func (q *queue) pop(j *job) (next *job, err error) {
	channel := channelOf(j.Message)
	err = q.update(nil, func() {
		if rest := q.Jobs[channel][1:]; len(rest) > 0 {
			q.Jobs[channel] = rest
			next = rest[0]
		} else {
			delete(q.Jobs, channel)
		}
	})
	return next, err
}

func (q *queue) setReply(j *job, reply *nostr.Event) error {
	return q.update(nil, func() { j.Reply = &sdk.Event{Event: reply} })
}

// spendTurn counts a turn and returns true, unless limit turns have started on now's UTC date.
func (q *queue) spendTurn(now time.Time, limit int) (ok bool, err error) {
	err = q.update(nil, func() {
		if day := now.UTC().Format(time.DateOnly); day != q.Day {
			q.Day = day
			q.Turns = 0
		}
		ok = q.Turns < limit
		if ok {
			q.Turns++
		}
	})
	return ok, err
}

// cancel cancels the oldest unfinished turn in a channel.
func (q *queue) cancel(channel string, inbox *sdk.Inbox) error {
	return q.update(inbox, func() {
		jobs := q.Jobs[channel]
		if i := slices.IndexFunc(jobs, func(j *job) bool { return j.Reply == nil && !j.Canceled }); i >= 0 {
			jobs[i].Canceled = true
			if jobs[i].interrupt != nil {
				jobs[i].interrupt()
			}
		}
	})
}

// onCancel calls interrupt when j is canceled, or now if it already is.
func (q *queue) onCancel(j *job, interrupt func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	j.interrupt = interrupt
	if j.Canceled {
		interrupt()
	}
}

// heads returns each channel's oldest job.
func (q *queue) heads() (heads []*job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, jobs := range q.Jobs {
		heads = append(heads, jobs[0])
	}
	return heads
}

func (q *queue) len() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, jobs := range q.Jobs {
		n += len(jobs)
	}
	return n
}
