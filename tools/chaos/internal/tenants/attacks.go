package tenants

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

type attack struct {
	name string
	// prepare may be nil.
	prepare func(*abuser, context.Context) error
	// request is repeated by concurrency goroutines per connection. It returns nil unless the relay
	// refused it. It is nil if prepare does all the work.
	request     func(*abuser, context.Context, *user) error
	concurrency int
}

// Queries and searches read what the first attack has stored. The last two leave a backlog behind.
var attacks = []attack{
	{name: "events", request: (*abuser).postMessage, concurrency: 128},
	{name: "commands", request: (*abuser).changeTopic, concurrency: 128},
	{name: "queries", request: (*abuser).readHistory, concurrency: 16},
	{name: "search", request: (*abuser).searchHistory, concurrency: 16},
	{name: "uploads", request: (*abuser).uploadSlowly, concurrency: 16},
	{name: "images", request: (*abuser).uploadImageBomb, concurrency: 4},
	{name: "git-slots", request: (*abuser).stallFetch, concurrency: 4},
	{name: "git-bomb", prepare: (*abuser).buildPackBomb, request: (*abuser).pushPackBomb, concurrency: 2},
	{name: "workflows", prepare: (*abuser).saveAmplifiers, request: (*abuser).triggerAmplifiers, concurrency: 1},
	{name: "schedules", prepare: (*abuser).saveSchedules},
}

// prose returns about size bytes of text. Half of its words are unique.
func prose(size int) string {
	var text strings.Builder
	for text.Len() < size {
		text.WriteString("common " + rand.Text() + " ")
	}
	return text.String()
}

func (*abuser) postMessage(ctx context.Context, u *user) error {
	return u.say(ctx, sharedChannel, prose(1<<10))
}

// changeTopic sends a command, which needs a commit to itself in the bystander's channel.
func (*abuser) changeTopic(ctx context.Context, u *user) error {
	_, err := u.Publish(ctx, nostr.KindEditMetadata, "", nostr.Tag{"h", sharedChannel}, nostr.Tag{"topic", rand.Text()})
	return err
}

// readHistory uses HTTP without decoding the response, so that the relay does most of the work.
func (*abuser) readHistory(ctx context.Context, u *user) error {
	filter := `{"kinds":[9],"#h":["` + sharedChannel + `"],"limit":1000}`
	_, err := api.QueryEvents.Call(ctx, u.HTTP, []byte("["+filter+"]"))
	return err
}

func (*abuser) searchHistory(ctx context.Context, u *user) error {
	filter := sim.Filter{"kinds": []nostr.Kind{nostr.KindChat}, "search": "common", "limit": 1}
	_, err := u.Query(ctx, slices.Repeat([]sim.Filter{filter}, 5)...)
	return err
}

// stalled is a request body that sends nothing more until ctx is done. If that happens first, the
// request has held its slot or its place in the queue throughout.
type stalled struct {
	ctx context.Context //nolint:containedctx // Read has no parameter for it
}

func (s stalled) Read([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

// hold calls request with a body that stalls after start.
func hold(ctx context.Context, start string, request func(body io.Reader) error) error {
	bodyCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := request(io.MultiReader(strings.NewReader(start), stalled{bodyCtx}))
	if ctx.Err() != nil {
		return nil // the attack has ended
	}
	return err
}

func (*abuser) uploadSlowly(ctx context.Context, u *user) error {
	return hold(ctx, strings.Repeat("a", 1<<20), func(body io.Reader) error {
		_, err := u.HTTP.Upload(ctx, blossom.Upload, body, 100<<20, blossom.Hash{1})
		return err
	})
}

func (*abuser) stallFetch(ctx context.Context, u *user) error {
	return hold(ctx, "0", func(body io.Reader) error {
		_, err := u.callGit(ctx, "git-upload-pack", body)
		return err
	})
}

// uploadImageBomb alternates between a file that exceeds the decoder's memory and one that only takes
// long.
func (ab *abuser) uploadImageBomb(ctx context.Context, u *user) error {
	sides := []uint16{7064, 3000}
	_, err := u.Upload(ctx, jpegBomb(sides[ab.images.Add(1)%2]))
	return err
}

// jpegBomb returns a new progressive JPEG file of a few kilobytes. It has four components, and 64 scans
// that consist of end-of-band runs (ITU T.81, G.1.2.2).
func jpegBomb(side uint16) []byte {
	file := []byte{0xff, 0xd8}
	segment := func(marker byte, payload ...byte) {
		file = binary.BigEndian.AppendUint16(append(file, 0xff, marker), uint16(len(payload)+2))
		file = append(file, payload...)
	}
	size := binary.BigEndian.AppendUint16(nil, side)
	segment(0xfe, []byte(rand.Text())...)
	segment(0xee, []byte("Adobe\x00\x64\x00\x00\x00\x00\x00")...)
	segment(0xdb, append([]byte{0}, slices.Repeat([]byte{1}, 64)...)...)
	segment(0xc2, slices.Concat([]byte{8}, size, size, []byte{4, 1, 0x11, 0, 2, 0x11, 0, 3, 0x11, 0, 4, 0x11, 0})...)
	// The only code is one zero bit. With 14 more, it skips 16,384 blocks.
	segment(0xc4, slices.Concat([]byte{0x10, 1}, make([]byte, 15), []byte{0xe0})...)
	blocks := int(side/8) * int(side/8)
	for scan := range byte(64) {
		segment(0xda, 1, 1+scan%4, 0, 1, 63, 0x10)
		file = append(file, make([]byte, (blocks>>14+1)*15/8+1)...)
	}
	return append(file, 0xff, 0xd9)
}

func (ab *abuser) buildPackBomb(context.Context) error {
	ab.pack, ab.tip = gittest.Bomb(24, 32<<20)
	return nil
}

func (ab *abuser) pushPackBomb(ctx context.Context, u *user) error {
	report, err := u.push(ctx, ab.pack, ab.tip)
	if ctx.Err() != nil || strings.Contains(report, "out of memory") {
		return nil //nolint:nilerr // the attack has ended, or was stopped as expected
	}
	return errors.Join(err, fmt.Errorf("unexpected report %q", report))
}

// saveAmplifiers gives each connection's channel two workflows that repeat a message 50 times.
func (ab *abuser) saveAmplifiers(ctx context.Context) error {
	for _, u := range slices.Repeat(ab.users, 2) {
		if _, err := u.saveWorkflow(ctx, u.Home, "on: message_posted", "{{trigger.text}}", 50); err != nil {
			return err
		}
	}
	return nil
}

func (*abuser) triggerAmplifiers(ctx context.Context, u *user) error {
	return u.say(ctx, u.Home, prose(60_000))
}

// saveSchedules saves 2,000 workflows that are due every minute, and waits for the next one to begin.
func (ab *abuser) saveSchedules(ctx context.Context) error {
	const channelsPerConnection = 5
	const workflowsPerChannel = 50
	group, groupCtx := errgroup.WithContext(ctx)
	for _, u := range slices.Repeat(ab.users[:ownConnections], channelsPerConnection) {
		group.Go(func() error {
			channel := rand.Text()
			err := u.CreateChannel(groupCtx, channel)
			for i := 0; i < workflowsPerChannel && err == nil; i++ {
				_, err = u.saveWorkflow(groupCtx, channel, `on: schedule, cron: "* * * * *"`, "spam", 1)
				ab.served.Add(1)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	// The bystanders' first schedules are then due just after these.
	lifecycle.Sleep(ctx, time.Until(time.Now().Add(time.Minute).Truncate(time.Minute))-scheduleLead+time.Second)
	return nil
}
