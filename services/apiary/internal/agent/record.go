package agent

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/apiary-relay/apiary/pkg/api"
)

// This file keeps what the harness itself has seen of a turn. Each kind of entry has its own limit, so that many of
// one kind cannot hide another. What exceeds a limit is counted.

const (
	// maxNotices is the number of different notices on one topic that a turn's steps have.
	maxNotices = 15
	// maxLogRecords is the number of a turn's log records that have the same message.
	maxLogRecords = 500
)

// topic names a kind of notice, in the plural.
type topic string

const (
	aboutHosts topic = "blocked connections"
	aboutGit   topic = "failed Git requests"
	aboutModel topic = "blocked requests to the model"
	aboutOther topic = "notices"
)

// notice is a refusal or a failure, and the number of times that it has occurred.
type notice struct {
	title, output string
	count         int
}

// notices is not safe for concurrent use.
type notices struct {
	listed []notice
	// kept counts the entries of listed, and omitted the occurrences that are not in it.
	kept, omitted map[topic]int
}

// add reports whether title is not yet listed.
func (n *notices) add(about topic, title, output string) bool {
	if i := slices.IndexFunc(n.listed, func(known notice) bool { return known.title == title }); i >= 0 {
		n.listed[i].count++
		return false
	}
	if n.kept == nil {
		n.kept = map[topic]int{}
		n.omitted = map[topic]int{}
	}
	if n.kept[about] == maxNotices {
		n.omitted[about]++
		return true
	}
	n.kept[about]++
	n.listed = append(n.listed, notice{title: title, output: output, count: 1})
	return true
}

func (n *notices) steps() (steps []api.TurnStep) {
	add := func(title, output string) {
		steps = append(steps, api.TurnStep{Title: title, Output: output, Status: api.StepFailed, ByHarness: true})
	}
	for _, known := range n.listed {
		if known.count > 1 { // the relay cuts the end of a long title
			known.title = fmt.Sprintf("(%d times) %s", known.count, known.title)
		}
		add(known.title, known.output)
	}
	for _, about := range slices.Sorted(maps.Keys(n.omitted)) {
		add(fmt.Sprintf("There were %d more %s. The harness's log has them.", n.omitted[about], about), "")
	}
	return steps
}

// turnLog limits what one turn adds to the harness's log. It is safe for concurrent use.
type turnLog struct {
	slog.Handler
	*messageCounts
}

type messageCounts struct {
	mu     sync.Mutex
	counts map[string]int
}

func newTurnLog(next slog.Handler) turnLog {
	return turnLog{next, &messageCounts{counts: map[string]int{}}}
}

func (l turnLog) Handle(ctx context.Context, r slog.Record) error {
	key := r.Message
	if r.Level < slog.LevelInfo { // those of net/http are not constant
		key = "debug"
	}
	l.mu.Lock()
	l.counts[key]++
	isOver := l.counts[key] > maxLogRecords
	l.mu.Unlock()
	if isOver {
		return nil
	}
	return l.Handler.Handle(ctx, r)
}

func (l turnLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	l.Handler = l.Handler.WithAttrs(attrs)
	return l
}

func (l turnLog) WithGroup(name string) slog.Handler {
	l.Handler = l.Handler.WithGroup(name)
	return l
}

// reportOmitted logs the number of records that Handle has dropped.
func (l turnLog) reportOmitted(ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for message, count := range l.counts {
		if count > maxLogRecords {
			slog.New(l.Handler).WarnContext(ctx, "log records left out",
				slog.String("message", message), slog.Int("count", count-maxLogRecords))
		}
	}
}
