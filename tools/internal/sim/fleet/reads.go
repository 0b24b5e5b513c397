package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// The operations that a desktop client runs at most one of at a time.
const (
	readNIP11     = "desktop_nip11"
	readRoster    = "desktop_roster"
	readMetadata  = "desktop_metadata"
	readSidebar   = "desktop_sidebar"
	readProfiles  = "desktop_profiles"
	readStatuses  = "desktop_statuses"
	readEmoji     = "desktop_emoji"
	readState     = "desktop_read_state"
	readUnread    = "desktop_unread"
	readPresence  = "desktop_presence"
	readReminders = "desktop_reminders"
)

const (
	maxReads         = 6
	channelsPerQuery = 128
	pageSize         = 500
	maxOlderPages    = 5
)

var (
	// messageKinds are the kinds that the app searches, and counts as unread.
	messageKinds = kinds(nostr.KindChat, 40002, 40008)
	windowKinds  = kinds(nostr.KindChat, 40002, 40008, 48100, 48103)
)

// reader runs a desktop client's HTTP reads, maxReads at a time. It is safe for concurrent use.
type reader struct {
	user    *user
	ctx     context.Context // ends with the run, because reads outlive the session that starts them
	authors []string
	slots   chan struct{}
	// repaired is when the unread counts were last repaired, in Unix seconds.
	repaired atomic.Int64

	mu       sync.Mutex
	statuses map[string]readStatus
}

type readStatus struct {
	requested time.Time
	failed    bool
	done      chan struct{} // nil unless the read is queued or running
}

func newReader(ctx context.Context, u *user) *reader {
	return &reader{
		user: u, ctx: ctx, authors: u.peers(desktopPeers),
		slots: make(chan struct{}, maxReads), statuses: map[string]readStatus{},
	}
}

func (r *reader) status(name string) readStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.statuses[name]
}

// assume records that reads were last made at the given time.
func (r *reader) assume(at time.Time, names ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		r.statuses[name] = readStatus{requested: at}
	}
}

// enqueue schedules a read, unless one with the same name is queued or running.
func (r *reader) enqueue(name string, read func(due time.Time) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.statuses[name].done != nil {
		return
	}
	due := time.Now()
	done := make(chan struct{})
	r.statuses[name] = readStatus{requested: due, done: done}
	r.user.run.spawn(func() {
		defer close(done)
		r.slots <- struct{}{}
		defer func() { <-r.slots }()
		err := read(due)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.statuses[name] = readStatus{requested: due, failed: err != nil}
	})
}

// wait blocks until the reads that are queued or running have ended.
func (r *reader) wait() {
	r.mu.Lock()
	statuses := maps.Clone(r.statuses)
	r.mu.Unlock()
	for _, status := range statuses {
		if status.done != nil {
			<-status.done
		}
	}
}

func (r *reader) start(ops ...string) {
	for _, op := range ops {
		r.enqueue(op, func(due time.Time) error { return r.read(op, due) })
	}
}

// retry starts the reads whose last attempt failed.
func (r *reader) retry(ops ...string) {
	for _, op := range ops {
		if r.status(op).failed {
			r.start(op)
		}
	}
}

func statuses() filter {
	return filter{"kinds": kinds(nostr.KindUserStatus), "#d": []string{"general"}}
}

func emojiSet() filter {
	return filter{"kinds": kinds(nostr.KindEmojiSet), "#d": []string{"buzz:custom-emoji"}}
}

func (r *reader) firstAuthors(n int) []string { return r.authors[:min(len(r.authors), n)] }

func (r *reader) read(op string, due time.Time) error {
	u := r.user
	own := filter{"kinds": kinds(nostr.KindReadState), "authors": u.self}
	switch op {
	case readNIP11:
		return u.try(r.ctx, op, due, requestTimeout, r.relayInfo)
	case readRoster:
		return r.roster(due)
	case readMetadata:
		metadata := filter{"kinds": kinds(nostr.KindChannelMetadata)}
		return r.inChunks(op, due, metadata, "#d", slices.Chunk(u.channels, pageSize))
	case readProfiles:
		return r.inChunks(op, due, filter{"kinds": kinds(nostr.KindMetadata)}, "authors", slices.Chunk(r.authors, pageSize))
	case readUnread:
		return r.inChunks(op, due, r.unread(due), "#h", slices.Chunk(u.channels, channelsPerQuery))
	case readPresence:
		return r.fetch(op, due,
			filter{"kinds": kinds(nostr.KindPresence), "authors": r.firstAuthors(polledPeers), "limit": pageSize})
	case readSidebar:
		var filters []filter
		for _, name := range []string{"sections", "stars", "mutes", "sort", "filter"} {
			filters = append(filters, own.With("#d", []string{"channel-" + name}).With("limit", 1))
		}
		return r.fetch(op, due, filters...)
	case readStatuses:
		authors := r.firstAuthors(statusPeers)
		return r.fetch(op, due, statuses().With("authors", authors).With("limit", len(authors)))
	case readEmoji:
		return r.fetch(op, due, emojiSet().With("limit", pageSize))
	case readState:
		return r.fetch(op, due, own.With("read_state_snapshot", 1))
	case readReminders:
		return r.fetch(op, due, own.With("kinds", kinds(nostr.KindReminder)).With("limit", 201))
	default:
		panic("unknown read " + op)
	}
}

// unread returns the filter that repairs the unread counts. Only the first repair reads the whole history.
func (r *reader) unread(now time.Time) filter {
	f := filter{"kinds": messageKinds, "include_aux": true}
	since := r.repaired.Swap(now.Unix()) - int64(resumeOverlap.Seconds())
	if r.user.Preloaded { // it has read the seeded messages
		since = max(since, r.user.run.started.Unix())
	}
	if since > 0 {
		f["since"] = since
	}
	return f
}

func (r *reader) fetch(op string, due time.Time, filters ...filter) error {
	return r.user.try(r.ctx, op, due, requestTimeout, r.user.fetch(filters...))
}

func (r *reader) relayInfo(ctx context.Context) error {
	resp, err := r.user.device.HTTP.Do(ctx, http.MethodGet, "/", http.Header{"Accept": {"application/nostr+json"}}, nil)
	if err == nil && resp.StatusCode != http.StatusOK {
		return &client.StatusError{Response: resp}
	}
	return err
}

// inChunks makes one query for each chunk of the values of a filter's key.
func (r *reader) inChunks(op string, due time.Time, f filter, key string, chunks iter.Seq[[]string]) error {
	for values := range chunks {
		if err := r.fetch(op, due, f.With(key, values).With("limit", pageSize)); err != nil {
			return err
		}
		due = time.Now()
	}
	return nil
}

type cursor struct {
	CreatedAt int64  `json:"created_at"`
	ID        string `json:"id"`
}

// paginate reads up to maxPages pages. next returns the cursor that follows a page, or nil.
func (r *reader) paginate(
	op string, due time.Time, f filter, maxPages int, next func([]json.RawMessage) (*cursor, error),
) error {
	for range maxPages {
		var c *cursor
		err := r.user.try(r.ctx, op, due, requestTimeout, func(ctx context.Context) error {
			events, err := r.user.query(ctx, f)
			if err == nil {
				c, err = next(events)
			}
			return err
		})
		if err != nil || c == nil {
			return err
		}
		f["until"] = c.CreatedAt
		f["before_id"] = c.ID
		due = time.Now()
	}
	return nil
}

func (r *reader) roster(due time.Time) error {
	f := filter{"kinds": kinds(nostr.KindChannelMembers), "#p": r.user.self, "limit": pageSize}
	pages := 1 + len(r.user.channels)/pageSize
	return r.paginate(readRoster, due, f, pages, func(events []json.RawMessage) (c *cursor, err error) {
		if len(events) >= pageSize {
			err = json.Unmarshal(events[len(events)-1], &c)
		}
		return c, err
	})
}

// windowCursor reads the bounds event that ends a channel window.
func windowCursor(events []json.RawMessage) (*cursor, error) {
	if len(events) == 0 {
		return nil, errors.New("the channel is missing or hidden; run loadgen seed first")
	}
	last, err := wire.DecodeEvent(events[len(events)-1], wire.DefaultLimits())
	if err != nil {
		return nil, err
	}
	var bounds struct {
		HasMore bool    `json:"has_more"`
		Next    *cursor `json:"next_cursor"`
	}
	if err := json.Unmarshal([]byte(last.Content), &bounds); err != nil || !bounds.HasMore {
		return nil, err
	}
	return bounds.Next, nil
}

// startViews reloads the open channels and threads.
func (r *reader) startViews() {
	u := r.user
	for _, channel := range u.channels[:min(len(u.channels), u.run.Desktop.Windows)] {
		r.enqueue("window "+channel, func(due time.Time) error {
			window := channelWindow(channel).With("kinds", windowKinds).With("limit", 20)
			return r.paginate("desktop_window", due, window, 1+maxOlderPages, windowCursor)
		})
		r.enqueue("notices "+channel, func(due time.Time) error {
			return r.fetch("desktop_notices", due,
				filter{"kinds": kinds(nostr.KindSystemMessage), "#h": []string{channel}, "limit": pageSize})
		})
	}
	for i := range min(u.run.Desktop.Threads, u.run.Shape.ThreadRoots*len(u.channels)) {
		r.enqueue(fmt.Sprint("thread ", i), func(due time.Time) error { return r.thread(i, due) })
	}
}

func (r *reader) thread(i int, due time.Time) error {
	channels := r.user.channels[:min(max(1, r.user.run.Desktop.Windows), len(r.user.channels))]
	channel := channels[i%len(channels)]
	roots, err := r.user.findRoots(r.ctx, "http_query", channel, scenario.ThreadTag)
	if err != nil {
		return err
	}
	root := roots[i/len(channels)%len(roots)]
	byID := filter{"#h": []string{channel}, "ids": []string{root.ID.String()}, "limit": 1}
	if err := r.fetch("desktop_thread_root", due, byID); err != nil {
		return err
	}
	return r.fetch("desktop_thread_window", time.Now(), filter{
		"kinds": readKinds, "#h": []string{channel}, "#e": []string{root.ID.String()},
		"thread_window": true, "depth_limit": 100, "include_aux": true, "limit": 10,
	})
}
