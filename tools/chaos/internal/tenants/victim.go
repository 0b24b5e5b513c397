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
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/tools/chaos/internal/bystander"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	// pause is the time between two requests of an operation. It keeps a bystander within the rate limits.
	pause = 1500 * time.Millisecond
	// scheduleLead is how far ahead a bystander sets a schedule.
	scheduleLead = 5 * time.Second
)

// victim is a user who must not notice the attacks.
type victim struct {
	*user
	commits int
}

func (v *victim) operations() []bystander.Operation {
	return []bystander.Operation{
		{Name: "connect", Do: v.TryLogin},
		{Name: "publish", Do: func(ctx context.Context) error { return v.say(ctx, sharedChannel, rand.Text()) }},
		{Name: "query", Do: v.query},
		{Name: "search", Do: v.search},
		{Name: "file", Do: v.transferFile},
		{Name: "image", Do: v.uploadImage},
		{Name: "git", Do: v.pushAndFetch},
		{Name: "workflow", Do: v.triggerWorkflow},
		{Name: "schedule", Do: v.awaitSchedule},
	}
}

func newVictim(ctx context.Context, address, host string) (*victim, error) {
	u, err := connect(ctx, client.Config{Addr: address, Key: sim.NewKey()}, host, net.IPv4(127, 0, 0, 1))
	if err != nil {
		return nil, err
	}
	if err = u.CreateChannel(ctx, sharedChannel); err == nil {
		_, err = u.saveWorkflow(ctx, u.Home, "on: message_posted", "echo {{trigger.text}}", 1)
	}
	if err != nil {
		u.Close()
		return nil, err
	}
	return &victim{user: u}, nil
}

func (v *victim) query(ctx context.Context) error {
	_, err := v.Query(ctx, sim.Messages(v.Home).With("limit", 20))
	return err
}

func (v *victim) search(ctx context.Context) error {
	filter := sdk.Tagged('h', []string{v.Home}, nostr.KindChat)
	filter.Search = "echo"
	filter.Limit = new(20)
	_, err := v.HTTP.Query(ctx, filter)
	return err
}

func (v *victim) transferFile(ctx context.Context) error {
	stored, err := v.Upload(ctx, []byte(prose(64<<10)))
	if err != nil {
		return err
	}
	return v.Download(ctx, stored.SHA256)
}

func (v *victim) uploadImage(ctx context.Context) error {
	picture := image.NewGray(image.Rect(0, 0, 64, 64))
	rand.Read(picture.Pix)
	var file bytes.Buffer
	if err := png.Encode(&file, picture); err != nil {
		return err
	}
	stored, err := v.Upload(ctx, file.Bytes())
	if err == nil && stored.Thumb == "" {
		return errors.New("the image got no preview")
	}
	return err
}

func (v *victim) pushAndFetch(ctx context.Context) error {
	v.commits++
	pack, tip := gittest.Bomb(1, v.commits) // harmless at this size
	report, err := v.push(ctx, pack, tip)
	if err != nil {
		return err
	}
	if !strings.Contains(report, "ok refs/") {
		return fmt.Errorf("the push was rejected: %q", report)
	}
	request := packet("want "+tip+"\n") + "0000" + packet("done\n")
	response, err := v.callGit(ctx, "git-upload-pack", strings.NewReader(request))
	if err == nil && !strings.Contains(response, "PACK") {
		return fmt.Errorf("the fetch was rejected: %q", response)
	}
	return err
}

// triggerWorkflow also covers live delivery.
func (v *victim) triggerWorkflow(ctx context.Context) error {
	text := rand.Text()
	return v.await(ctx, v.Home, "echo "+text, func() error { return v.say(ctx, v.Home, text) })
}

// awaitSchedule takes scheduleLead, and up to five more seconds on an idle relay.
func (v *victim) awaitSchedule(ctx context.Context) error {
	channel := rand.Text()
	if err := v.CreateChannel(ctx, channel); err != nil {
		return err
	}
	return v.await(ctx, channel, "due", func() error {
		cron := time.Now().Add(scheduleLead).UTC().Format("5 4 15 * * *")
		_, err := v.saveWorkflow(ctx, channel, `on: schedule, cron: "`+cron+`"`, "due", 1)
		return err
	})
}

// await calls cause, and then waits for a message with the given text.
func (v *victim) await(ctx context.Context, channel, text string, cause func() error) error {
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
	defer v.Socket().Unsubscribe(ctx, live)
	if err := v.Socket().Subscribe(ctx, live); err != nil {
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
