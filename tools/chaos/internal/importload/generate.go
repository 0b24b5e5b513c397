package importload

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	users    = 1000
	channels = 50
	span     = 3 * 365 * 24 * 60 * 60 // seconds
	// blockEvents are signed together and written in random order, so targets often come late.
	blockEvents = 10_000
	// recentMessages is the number of messages that replies, reactions and deletions choose from.
	recentMessages = 500
)

type message struct {
	id, root nostr.ID
	author   *nostr.SecretKey
	channel  string
}

// generator produces a workspace's history and models the result of importing it.
type generator struct {
	random   *rand.Rand
	relay    *nostr.SecretKey
	users    []*nostr.SecretKey
	recent   []message
	profiles map[*nostr.SecretKey]nostr.ID
	// want maps the events that must survive to the checksums of their lines.
	want map[nostr.ID]uint32
}

func newGenerator() *generator {
	keys := make([]*nostr.SecretKey, users+1)
	for i := range keys {
		keys[i] = sim.NewKey()
	}
	return &generator{
		random: rand.New(rand.NewPCG(1, 2)), relay: keys[0], users: keys[1:], //nolint:gosec // test data
		profiles: map[*nostr.SecretKey]nostr.ID{}, want: map[nostr.ID]uint32{},
	}
}

// next returns event number n, unsigned. The mix is 60% messages, 15% replies, 12% reactions, 10%
// notes, 2.5% profile updates and 0.5% deletions.
func (g *generator) next(n int, createdAt int64) (*nostr.Event, *nostr.SecretKey) {
	m := message{author: g.users[g.random.IntN(users)], channel: fmt.Sprint("channel-", g.random.IntN(channels))}
	ev := &nostr.Event{Kind: nostr.KindChat, CreatedAt: createdAt, Tags: nostr.Tags{{"h", m.channel}}}
	for range 5 + g.random.IntN(15) {
		ev.Content += fmt.Sprintf("word%d ", int(g.random.ExpFloat64()*2000))
	}
	var target message
	roll := 0
	if len(g.recent) > 0 {
		target = g.recent[g.random.IntN(len(g.recent))]
		roll = g.random.IntN(1000)
	}
	switch {
	case roll < 600:
	case roll < 750:
		m.root = cmp.Or(target.root, target.id)
		m.channel = target.channel
		ev.Tags = nostr.Tags{{"h", m.channel}, {"e", m.root.String(), "", "root"}, {"e", target.id.String(), "", "reply"}}
	case roll < 870: // the content is unique, because a repeated reaction would be rejected
		ev.Kind = nostr.KindReaction
		ev.Content = strconv.Itoa(n)
		ev.Tags = nostr.Tags{{"e", target.id.String()}}
	case roll < 970:
		ev.Kind = nostr.KindText
		ev.Tags = nostr.Tags{{"p", target.author.PubKey().String()}}
	case roll < 995:
		ev.Kind = nostr.KindMetadata
		ev.Content = fmt.Sprintf(`{"name":"user %d"}`, n)
		ev.Tags = nil
	default:
		m.author = target.author
		ev.Kind = nostr.KindDeletion
		ev.Tags = nostr.Tags{{"e", target.id.String()}}
		g.recent = slices.DeleteFunc(g.recent, func(m message) bool { return m == target })
		delete(g.want, target.id)
	}
	ev.PubKey = m.author.PubKey()
	m.id = ev.ComputeID()
	g.want[m.id] = 0
	if ev.Kind == nostr.KindChat {
		g.recent = append(g.recent[max(len(g.recent)-recentMessages, 0):], m)
	}
	if ev.Kind == nostr.KindMetadata {
		delete(g.want, g.profiles[m.author])
		g.profiles[m.author] = m.id
	}
	return ev, m.author
}

// write writes total events and the channels' state to path.
func (g *generator) write(ctx context.Context, path string, total int) error {
	f, err := os.Create(path) //nolint:gosec // a temporary file
	if err != nil {
		return err
	}
	defer f.Close()
	w := bufio.NewWriter(f)
	now := time.Now().Unix()
	for n := 0; n < total && ctx.Err() == nil; {
		var signing errgroup.Group
		signing.SetLimit(runtime.GOMAXPROCS(0))
		block := make([]*nostr.Event, min(blockEvents, total-n))
		for _, i := range g.random.Perm(len(block)) {
			ev, key := g.next(n, now-span+span*int64(n)/int64(total))
			signing.Go(func() error { return ev.Sign(key) })
			block[i] = ev
			n++
		}
		if err := signing.Wait(); err != nil {
			return err
		}
		for _, ev := range block {
			line := ev.AppendJSON(nil)
			if _, ok := g.want[ev.ID]; ok {
				g.want[ev.ID] = crc32.ChecksumIEEE(line)
			}
			fmt.Fprintf(w, "%s\n", line)
		}
	}
	for i := range channels {
		ev := sim.NewEvent(g.relay, nostr.KindChannelMetadata, "", nostr.Tag{"d", fmt.Sprint("channel-", i)})
		fmt.Fprintf(w, "%s\n", ev.AppendJSON(nil))
	}
	return errors.Join(w.Flush(), ctx.Err())
}

// mismatches counts the missing, altered, repeated and unexpected events in an export.
func (g *generator) mismatches(path string) (n int, err error) {
	f, err := os.Open(path) //nolint:gosec // a temporary file
	if err != nil {
		return 0, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		ev, err := wire.DecodeEvent(lines.Bytes(), wire.Limits{})
		if err != nil {
			return 0, err
		}
		if kind.Of(ev.Kind).Sender != kind.Relay && g.want[ev.ID] != crc32.ChecksumIEEE(lines.Bytes()) {
			n++
		}
		delete(g.want, ev.ID)
	}
	return n + len(g.want), lines.Err()
}
