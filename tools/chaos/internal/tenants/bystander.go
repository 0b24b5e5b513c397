package tenants

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"image"
	"image/png"
	"net"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	// deadline is documented in the section "Deadlines" of the limits page.
	deadline = 30 * time.Second
	// pause is the time between two requests of an operation. It keeps a bystander within the rate limits.
	pause = 1500 * time.Millisecond
	// scheduleLead is how far ahead a bystander sets a schedule.
	scheduleLead = 5 * time.Second
)

// operation is a request that a bystander repeats. Calls for one bystander do not overlap.
type operation struct {
	name string
	do   func(*bystander, context.Context) error
}

var operations = []operation{
	{"connect", (*bystander).TryLogin},
	{"publish", func(b *bystander, ctx context.Context) error { return b.say(ctx, sharedChannel, rand.Text()) }},
	{"query", (*bystander).query},
	{"search", (*bystander).search},
	{"file", (*bystander).transferFile},
	{"image", (*bystander).uploadImage},
	{"git", (*bystander).pushAndFetch},
	{"workflow", (*bystander).triggerWorkflow},
	{"schedule", (*bystander).awaitSchedule},
}

type bystander struct {
	*user
	commits int
}

func newBystander(ctx context.Context, address, host string) (*bystander, error) {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return nil, err
	}
	u, err := connect(ctx, client.Config{Addr: address, Key: key}, host, net.IPv4(127, 0, 0, 1))
	if err != nil {
		return nil, err
	}
	if err = u.CreateChannel(ctx, sharedChannel); err == nil {
		_, err = u.saveWorkflow(ctx, u.home, "on: message_posted", "echo {{trigger.text}}", 1)
	}
	if err != nil {
		u.Close()
		return nil, err
	}
	return &bystander{user: u}, nil
}

func (b *bystander) query(ctx context.Context) error {
	_, err := b.Query(ctx, sim.Messages(b.home).With("limit", 20))
	return err
}

func (b *bystander) search(ctx context.Context) error {
	filter := nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindChat}, Tags: []nostr.TagCondition{{Name: 'h', Values: []string{b.home}}},
		Search: "echo", Limit: new(20),
	}
	_, err := b.HTTP.Query(ctx, filter)
	return err
}

func (b *bystander) transferFile(ctx context.Context) error {
	stored, err := b.Upload(ctx, []byte(prose(64<<10)))
	if err != nil {
		return err
	}
	return b.Download(ctx, stored.SHA256)
}

func (b *bystander) uploadImage(ctx context.Context) error {
	picture := image.NewGray(image.Rect(0, 0, 64, 64))
	rand.Read(picture.Pix)
	var file bytes.Buffer
	if err := png.Encode(&file, picture); err != nil {
		return err
	}
	stored, err := b.Upload(ctx, file.Bytes())
	if err == nil && stored.Thumb == "" {
		return errors.New("the image got no preview")
	}
	return err
}

func (b *bystander) pushAndFetch(ctx context.Context) error {
	b.commits++
	pack, tip := gittest.Bomb(1, b.commits) // harmless at this size
	report, err := b.push(ctx, pack, tip)
	if err != nil {
		return err
	}
	if !strings.Contains(report, "ok refs/") {
		return fmt.Errorf("the push was rejected: %q", report)
	}
	request := packet("want "+tip+"\n") + "0000" + packet("done\n")
	response, err := b.callGit(ctx, "git-upload-pack", strings.NewReader(request))
	if err == nil && !strings.Contains(response, "PACK") {
		return fmt.Errorf("the fetch was rejected: %q", response)
	}
	return err
}

// triggerWorkflow also covers live delivery.
func (b *bystander) triggerWorkflow(ctx context.Context) error {
	text := rand.Text()
	return b.await(ctx, b.home, "echo "+text, func() error { return b.say(ctx, b.home, text) })
}

// awaitSchedule takes scheduleLead, and up to five more seconds on an idle relay.
func (b *bystander) awaitSchedule(ctx context.Context) error {
	channel := rand.Text()
	if err := b.CreateChannel(ctx, channel); err != nil {
		return err
	}
	return b.await(ctx, channel, "due", func() error {
		cron := time.Now().Add(scheduleLead).UTC().Format("5 4 15 * * *")
		_, err := b.saveWorkflow(ctx, channel, `on: schedule, cron: "`+cron+`"`, "due", 1)
		return err
	})
}

// await calls cause, and then waits for a message with the given text.
func (b *bystander) await(ctx context.Context, channel, text string, cause func() error) error {
	errArrived := errors.New("arrived")
	waiting, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	live := &sim.Subscription{
		Filters: []sim.Filter{sim.Messages(channel).With("limit", 0)},
		OnEvent: func(frame wire.RelayFrame, _ bool) {
			if event, err := wire.DecodeEvent(frame.RawEvent, wire.DefaultLimits()); err == nil && event.Content == text {
				stop(errArrived)
			}
		},
		OnClosed: func(err error, _ bool) { stop(err) },
	}
	defer b.Socket().Unsubscribe(ctx, live)
	if err := b.Socket().Subscribe(ctx, live); err != nil {
		return err
	}
	if err := cause(); err != nil {
		return err
	}
	<-waiting.Done()
	if err := context.Cause(waiting); !errors.Is(err, errArrived) {
		return err
	}
	return nil
}
