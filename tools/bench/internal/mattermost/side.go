package mattermost

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

// server is one of the two products.
type server interface {
	// populate creates the people and the channels.
	populate(ctx context.Context, c *company) error
	// userID returns the server's name for a person.
	userID(person int) string
	// newTab returns a tab that has a session, and has sent nothing.
	newTab(person int, l listener) tab
}

// listener receives a live event, with the userID of its author. what is the text of a message, or else
// typing or the result of reactionTo.
type listener func(author, what string)

const typing = "typing"

func reactionTo(id string) string { return "reaction to " + id }

// tab makes the requests of a product's web app. The methods that read return the IDs of the messages on screen.
type tab interface {
	// prepareToWrite takes the place of start, for a tab that only writes and receives nothing.
	prepareToWrite(ctx context.Context) error
	// start loads the app, and opens a channel. It also returns the number of channels in the sidebar.
	start(ctx context.Context, channel int) (ids []string, listed int, err error)
	// open shows a channel for the first time, and marks it as read.
	open(ctx context.Context, channel int) ([]string, error)
	// reopen shows a channel that the tab has loaded, and that has not changed since.
	reopen(ctx context.Context, channel int) ([]string, error)
	scroll(ctx context.Context, channel int, before string) ([]string, error)
	search(ctx context.Context, word string) ([]string, error)
	// refocus leaves the window, and returns to it. phase, from 0 to 1, is the time since the app's last slow refresh.
	refocus(ctx context.Context, phase float64) error
	// idleMinute sends what the app sends each minute by itself.
	idleMinute(ctx context.Context) error

	post(ctx context.Context, m message) (id string, err error)
	react(ctx context.Context, channel int, id string, e emoji) error
	reportTyping(ctx context.Context, channel int) error
	markRead(ctx context.Context, channel int, id string) error
	// markAllRead covers the given channels and their threads.
	markAllRead(ctx context.Context, channels []int) error
	close()
}

type message struct {
	channel int
	// root is empty at the top level.
	root, text string
	// mention is a person, or nobody.
	mention int
}

type emoji struct{ character, name string }

// side is a server, and the state of its part of the run.
type side struct {
	server
	name string
	link *link
	// processes make up the server and its database, and postgres is the database alone.
	processes []usage.Source
	postgres  usage.Source
	analyze   func(context.Context) error

	company  *company
	tabs     []tab
	ledger   ledger
	measured measurements
	// said numbers the measured messages, so that no two are equal.
	said atomic.Int64

	mu sync.Mutex
	// roots are the IDs of each channel's top-level messages, oldest first.
	roots [channels][]string
	// channelWith has the channel of each message that contains a word, by word and ID.
	channelWith map[string]map[string]int
}

func (s *side) closeTabs() {
	for _, t := range s.tabs {
		t.close()
	}
	s.tabs = nil
}

// link connects browsers to one address, whatever their URLs say, and counts the bytes of both directions.
type link struct {
	addr  string
	bytes atomic.Int64
}

func (w *link) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, w.addr)
	if err != nil {
		return nil, err
	}
	return countedConn{conn, &w.bytes}, nil
}

// transport is one browser's. It accepts gzip, and keeps up to six connections until the server closes them.
func (w *link) transport() *http.Transport {
	return &http.Transport{DialContext: w.dial, MaxConnsPerHost: 6, MaxIdleConnsPerHost: 6}
}

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.bytes.Add(int64(n))
	return n, err
}

// forEach calls do for 0 to n-1, up to width at a time. It starts no call after one has failed.
func forEach(ctx context.Context, n, width int, do func(ctx context.Context, i int) error) error {
	group, failed := errgroup.WithContext(ctx)
	group.SetLimit(width)
	for i := range n {
		group.Go(func() error {
			if err := failed.Err(); err != nil {
				return err
			}
			return do(ctx, i)
		})
	}
	return group.Wait()
}

// together runs steps at the same time.
func together(ctx context.Context, steps ...func(context.Context) error) error {
	return forEach(ctx, len(steps), len(steps), func(ctx context.Context, i int) error { return steps[i](ctx) })
}
