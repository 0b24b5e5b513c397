package moveload

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
	"uuid"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/chaos/internal/bystander"
	"github.com/apiary-relay/apiary/tools/chaos/internal/gitclient"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// The channels of the community. All are private.
const (
	history  = "history"
	chat     = "chat"
	secrets  = "secrets"
	echoes   = "echoes"
	releases = "releases"
)

const (
	echoWorkflow = `
name: Echo
trigger: {on: message_posted}
steps: [{id: wait, action: delay, duration: 2s}, {id: echo, action: send_message, text: "echo {{trigger.text}}"}]`

	releaseWorkflow = `
name: Release
trigger: {on: message_posted}
steps:
  - {id: gate, action: request_approval, from: any, message: Proceed}
  - {id: go, action: send_message, text: released}`

	// retryTimeout is how long a write may be retried, and how long a reply may take.
	retryTimeout = 3 * time.Minute
)

// team holds the users of the community. They use the SDK and retry as it does, so any other error
// fails the run.
type team struct {
	*suite

	key             *nostr.SecretKey
	owner, neighbor *sdk.Client
	repository      gitclient.Repository
	approval        string

	mu        sync.Mutex
	messages  []nostr.ID // acknowledged in chat
	delivered map[nostr.ID]int
	longest   time.Duration
	twoCopies int

	// Each of these belongs to one activity.
	deleted  []nostr.ID
	removed  []*nostr.SecretKey
	files    []blossom.Hash
	commits  []string
	triggers int
}

func newTeam(ctx context.Context, s *suite, events int, gitDir string) (t *team, err error) {
	t = &team{suite: s, key: sim.NewKey(), delivered: map[nostr.ID]int{}}
	create := s.cells[0].Community(ctx, "create", host, "--access", "open", "--owner", t.key.PubKey().String())
	if out, err := create.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	t.owner = sdk.New(t.config(t.key))
	t.neighbor = sdk.New(sdk.Config{URL: "ws://localhost", Addr: s.cells[0].gateway(), Key: t.key})
	t.repository = gitclient.Repository{Dir: gitDir, User: t.config(t.key)}
	var setup []*nostr.Event
	for _, id := range []string{history, chat, secrets, echoes, releases} {
		setup = append(setup, sdk.CreateChannel(sdk.ChannelOptions{ID: id, Name: id, Private: true}))
	}
	for _, event := range append(setup,
		&nostr.Event{Kind: nostr.KindGitRepository, Tags: nostr.Tags{{"d", "code"}, {"buzz-channel", chat}}},
		&nostr.Event{
			Kind: nostr.KindWorkflow, Content: echoWorkflow, Tags: nostr.Tags{{"h", echoes}, {"d", uuid.New().String()}},
		},
		&nostr.Event{
			Kind: nostr.KindWorkflow, Content: releaseWorkflow, Tags: nostr.Tags{{"h", releases}, {"d", uuid.New().String()}},
		},
		sdk.NewMessage(releases, "release"),
	) {
		if err := t.publish(ctx, event); err != nil {
			return nil, err
		}
	}
	requests, err := t.await(ctx, inChannel(releases, nostr.KindApprovalRequested), 1)
	if err != nil || len(requests) == 0 {
		return nil, errors.Join(err, errors.New("no approval was requested"))
	}
	t.approval = requests[0].DTag()
	writers, writeCtx := errgroup.WithContext(ctx)
	writers.SetLimit(64)
	for i := range events {
		writers.Go(func() error { return t.publish(writeCtx, sdk.NewMessage(history, "message "+strconv.Itoa(i))) })
	}
	return t, errors.Join(writers.Wait(), t.repository.Init(ctx))
}

func (t *team) close() {
	t.owner.Close()
	t.neighbor.Close()
}

// config sends each new connection to the gateway that the route names, as an ingress would.
func (t *team) config(key *nostr.SecretKey) sdk.Config {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		address, err := os.ReadFile(t.route)
		if err != nil {
			return nil, err
		}
		return new(net.Dialer).DialContext(ctx, "tcp", string(address))
	}
	return sdk.Config{URL: "ws://" + host, Key: key, DialContext: dial}
}

// routed returns the repository as the current route reaches it.
func (t *team) routed() gitclient.Repository {
	address, _ := os.ReadFile(t.route) // git reports a wrong address
	r := t.repository
	r.URL = "http://" + strings.Replace(string(address), "127.0.0.1", host, 1) + gitrepo.Path(t.key.PubKey(), "code")
	return r
}

func inChannel(channel string, kind nostr.Kind) nostr.Filter {
	return sdk.Tagged('h', []string{channel}, kind)
}

func (t *team) publish(ctx context.Context, event *nostr.Event) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	if _, err := t.owner.Publish(ctx, event); err != nil {
		return fmt.Errorf("publish kind %d: %w", event.Kind, err)
	}
	return nil
}

// await returns the events that match filter once there are at least n, or after retryTimeout.
func (t *team) await(ctx context.Context, filter nostr.Filter, n int) ([]sdk.Event, error) {
	deadline := time.Now().Add(retryTimeout)
	for {
		events, err := sdk.Collect(t.owner.Events(ctx, filter))
		if err != nil || len(events) >= n || time.Now().After(deadline) {
			return events, err
		}
		lifecycle.Sleep(ctx, time.Second)
	}
}

// during runs the activities until do returns.
func (t *team) during(ctx context.Context, do func(context.Context) error) error {
	all, ctx := errgroup.WithContext(ctx)
	subscribed, unsubscribe := context.WithCancel(ctx)
	defer unsubscribe()
	all.Go(func() error { return t.subscribe(subscribed) })
	all.Go(func() error {
		defer unsubscribe()
		if err := t.whileActive(ctx, do); err != nil {
			return err
		}
		deadline := time.Now().Add(retryTimeout)
		for t.undelivered() > 0 && time.Now().Before(deadline) && ctx.Err() == nil {
			lifecycle.Sleep(ctx, time.Second)
		}
		return nil
	})
	return all.Wait()
}

// whileActive repeats the activities while do runs. The first one that fails cancels do.
func (t *team) whileActive(ctx context.Context, do func(context.Context) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	repeat := func(pause time.Duration, activities ...bystander.Operation) *bystander.Bystander {
		return bystander.Start(ctx, bystander.Config{Pause: pause, OnError: fail}, activities...)
	}
	bystanders := []*bystander.Bystander{
		repeat(50*time.Millisecond, bystander.Operation{Name: "post", Do: t.post}),
		repeat(100*time.Millisecond, bystander.Operation{Name: "publish in another community", Do: t.postNextDoor}),
		repeat(time.Second, []bystander.Operation{
			{Name: "delete", Do: t.retract},
			{Name: "remove a member", Do: t.dismiss},
			{Name: "upload", Do: t.upload},
			{Name: "push", Do: t.push},
			{Name: "trigger a workflow", Do: t.trigger},
		}...),
	}
	if err := do(ctx); err != nil {
		fail(err)
	}
	for _, b := range bystanders {
		b.Stop()
	}
	return context.Cause(ctx)
}

func (t *team) subscribe(ctx context.Context) error {
	reader := sdk.New(t.config(t.key))
	defer reader.Close()
	for event, err := range reader.Subscribe(ctx, inChannel(chat, nostr.KindChat), sdk.SubscribeOptions{History: 100}) {
		if err != nil {
			return fmt.Errorf("subscribe: %w", err)
		}
		t.mu.Lock()
		t.delivered[event.ID]++
		t.mu.Unlock()
	}
	return nil
}

func (t *team) post(ctx context.Context) error {
	message := sdk.NewMessage(chat, rand.Text())
	start := time.Now()
	if err := t.publish(ctx, message); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.messages = append(t.messages, message.ID)
	t.longest = max(t.longest, time.Since(start))
	return nil
}

// postNextDoor writes to another community of the first cell, which must not notice the moves.
func (t *team) postNextDoor(ctx context.Context) error {
	_, err := t.neighbor.HTTP().Publish(ctx, sim.NewEvent(t.key, nostr.KindText, rand.Text())) // without retries
	return err
}

// retract deletes a message that is old enough to have been copied.
func (t *team) retract(ctx context.Context) error {
	message := sdk.NewMessage(secrets, rand.Text())
	if err := t.publish(ctx, message); err != nil {
		return err
	}
	lifecycle.Sleep(ctx, time.Second)
	t.deleted = append(t.deleted, message.ID)
	return t.publish(ctx, sdk.Delete(message, t.key.PubKey(), ""))
}

// dismiss removes a member who has been one long enough to have been copied.
func (t *team) dismiss(ctx context.Context) error {
	key := sim.NewKey()
	if err := t.publish(ctx, sdk.AddMember(history, key.PubKey(), "")); err != nil {
		return err
	}
	lifecycle.Sleep(ctx, time.Second)
	t.removed = append(t.removed, key)
	return t.publish(ctx, sdk.RemoveMember(history, key.PubKey()))
}

func (t *team) upload(ctx context.Context) error {
	file := bytes.NewReader(bytes.Repeat([]byte("file "+rand.Text()), 1000))
	uploader := sdk.New(t.config(t.key)) // a kept connection would not follow the route
	defer uploader.Close()
	if d, err := uploader.Upload(ctx, file, file.Size(), sdk.UploadOptions{Original: true}); err == nil {
		t.files = append(t.files, d.SHA256)
	}
	return nil
}

func (t *team) push(ctx context.Context) error {
	if commit, err := t.routed().Push(ctx); err == nil {
		t.commits = append(t.commits, commit)
	}
	return nil
}

func (t *team) trigger(ctx context.Context) error {
	t.triggers++
	return t.publish(ctx, sdk.NewMessage(echoes, strconv.Itoa(t.triggers)))
}

func (t *team) longestWait() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.longest
}

func (t *team) undelivered() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range t.messages {
		if t.delivered[id] == 0 {
			n++
		}
	}
	return n
}

// probe posts to each cell directly, and returns the names of those that accepted.
func (t *team) probe(ctx context.Context, cells [2]cell) (writable []string) {
	for i, c := range cells {
		direct := client.NewHTTP(client.Config{URL: "http://" + host, Addr: c.gateway(), Key: t.key})
		message := sim.NewEvent(t.key, nostr.KindChat, rand.Text(), nostr.Tag{"h", chat})
		_, err := direct.Publish(ctx, message)
		direct.Close()
		if err == nil {
			writable = append(writable, string(rune('a'+i)))
			t.mu.Lock()
			t.messages = append(t.messages, message.ID)
			t.mu.Unlock()
		}
	}
	t.twoCopies += len(writable) / len(cells)
	return writable
}
