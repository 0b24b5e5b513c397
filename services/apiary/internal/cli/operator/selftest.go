package operator

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"time"
	"uuid"

	"github.com/cenkalti/backoff/v7"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/control"
)

const (
	attemptTimeout = 15 * time.Second
	echoWorkflow   = `{name: Echo, trigger: {on: message_posted}, steps: [{id: echo, action: send_message, text: echo}]}`
)

var errNoRelayKey = errors.New("skipped because there is no relay key")

// Selftest is the selftest command.
type Selftest struct {
	control.Flags `embed:""`
	Ingest        string        `help:"Address of an ingest replica, to test a cluster instead of the local server." env:"-" placeholder:"HOST:PORT"`
	Gateway       string        `help:"Address of a gateway, without TLS." default:"localhost:3000" hostport:"" env:"-"`
	PathPrefix    string        `help:"Value of --gateway.path-prefix, if it is set." env:"-" placeholder:"PATH"`
	Timeout       time.Duration `help:"Maximum time to retry each step." default:"30s" env:"-"`
}

// Run implements command.Command.
func (c *Selftest) Run(ctx context.Context, env command.Env) error {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return err
	}
	owner := key.PubKey().String()
	host := "selftest-" + owner[:12] + ".invalid"
	ingest := c.Direct(c.Ingest)
	community := api.CommunityRequest{Host: host, Owner: owner, CreateOnly: true}
	if _, err := callWhenReachable(ctx, ingest, "create community "+host, api.CreateCommunity, community); err != nil {
		return err
	}
	stepErr := c.runSteps(ctx, env, client.Config{URL: "ws://" + host + c.PathPrefix, Addr: c.Gateway, Key: key})
	ctx = context.WithoutCancel(ctx) // each call has its own timeout
	if _, _, err := archive(ctx, ingest, hostname(host)); err != nil {
		return errors.Join(stepErr, err)
	}
	deletion := api.DeletionRequest{CommunityRef: hostname(host).ref(), Owner: owner, RequestID: uuid.New().String()}
	_, err = control.Call(ctx, ingest, "delete "+host, api.DeleteCommunity, deletion)
	return errors.Join(stepErr, err)
}

func (c *Selftest) runSteps(ctx context.Context, env command.Env, cfg client.Config) error {
	t := &tester{cfg: cfg, http: client.NewHTTP(cfg)}
	defer t.http.Close()
	var failed []string
	for _, step := range []struct {
		service, action string
		required        bool // by the later steps
		run             func(context.Context) error
	}{
		{"gateway", "serve the relay information", true, t.info},
		{"ingest", "store an event", true, t.store},
		{"fanout", "deliver an event live", false, t.deliver},
		{"search", "find the event by its text", false, t.search},
		{"audit", "log the event", false, t.audit},
		{"workflow", "reply to a message", false, t.workflow},
		{"media", "store a file", false, t.media},
	} {
		result := "ok"
		err := c.retry(ctx, step.run)
		if errors.Is(err, errNoRelayKey) {
			result = err.Error()
		} else if err != nil {
			result = "failed: " + command.Printable(err.Error())
			failed = append(failed, step.service)
		}
		fields := command.Fields{"service": step.service, "result": result}
		if err := cmp.Or(ctx.Err(), env.Print(fields, "%-9s %-28s %s", step.service, step.action, result)); err != nil {
			return err
		}
		if err != nil && step.required {
			break
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf(`%s failed; check that --gateway %s is the relay's address, and run "apiary doctor"`,
			strings.Join(failed, ", "), c.Gateway)
	}
	return nil
}

// retry waits for services that are still starting, and for those that work asynchronously.
func (c *Selftest) retry(ctx context.Context, step func(context.Context) error) error {
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		return struct{}{}, step(ctx)
	}, backoff.WithMaxElapsedTime(max(c.Timeout, 1))) // 0 would retry forever
	return backoff.LastError(err)
}

// tester is the owner of the temporary community.
type tester struct {
	cfg     client.Config
	http    *client.HTTPClient
	relay   struct{ Self string } // NIP-11
	profile *nostr.Event
}

func (t *tester) publish(ctx context.Context, kind nostr.Kind, text string, tags ...nostr.Tag) (*nostr.Event, error) {
	event := &nostr.Event{Kind: kind, CreatedAt: time.Now().Unix(), Content: text, Tags: tags}
	if err := event.Sign(t.cfg.Key); err != nil {
		return nil, err
	}
	_, err := t.http.Publish(ctx, event)
	return event, err
}

// roundTrip publishes an event and waits for a live event of the same kind from author.
func (t *tester) roundTrip(ctx context.Context, author nostr.PubKey, kind nostr.Kind, tags ...nostr.Tag) error {
	socket, err := client.Connect(ctx, t.cfg)
	if err != nil {
		return err
	}
	defer socket.Close()
	filter := nostr.Filter{Kinds: []nostr.Kind{kind}, Authors: []nostr.PubKey{author}}
	if channel, ok := nostr.Tags(tags).First("h"); ok {
		filter.Tags = []nostr.TagCondition{{Name: 'h', Values: []string{channel}}}
	}
	sub, err := socket.Subscribe(ctx, filter)
	if err != nil {
		return err
	}
	if _, err := t.publish(ctx, kind, rand.Text(), tags...); err != nil {
		return err
	}
	if _, err := sub.Next(ctx); err != nil {
		return fmt.Errorf("wait for a live event: %w", err)
	}
	return nil
}

func (t *tester) info(ctx context.Context) error {
	return t.http.Send(ctx, api.Request{Route: api.GetInfo, Path: api.GetInfo.Path()}, &t.relay)
}

func (t *tester) store(ctx context.Context) (err error) {
	t.profile, err = t.publish(ctx, nostr.KindMetadata, `{"name":"selftest"}`)
	return err
}

func (t *tester) deliver(ctx context.Context) error {
	return t.roundTrip(ctx, t.cfg.Key.PubKey(), nostr.KindText)
}

func (t *tester) search(ctx context.Context) error {
	found, err := t.http.Query(ctx, nostr.Filter{Kinds: []nostr.Kind{nostr.KindMetadata}, Search: "selftest"})
	if err == nil && len(found) == 0 {
		return errors.New("the event was not indexed")
	}
	return err
}

func (t *tester) audit(ctx context.Context) error {
	page, err := api.ListAuditEntries.Call(ctx, t.http, api.AuditQuery{Object: t.profile.ID.String()})
	if err == nil && len(page.Entries) == 0 {
		return errors.New("the event has no audit entry")
	}
	return err
}

func (t *tester) workflow(ctx context.Context) error {
	relay, err := nostr.ParsePubKey(t.relay.Self)
	if err != nil {
		return backoff.Permanent(errNoRelayKey)
	}
	id := uuid.New().String()
	channel := nostr.Tag{"h", id}
	if _, err := t.publish(ctx, nostr.KindCreateChannel, "", channel, nostr.Tag{"name", id}); err != nil {
		return err
	}
	if _, err := t.publish(ctx, nostr.KindWorkflow, echoWorkflow, channel, nostr.Tag{"d", id}); err != nil {
		return err
	}
	return t.roundTrip(ctx, relay, nostr.KindChat, channel)
}

// media does not download the file, which could redirect to a bucket that this host cannot reach.
func (t *tester) media(ctx context.Context) error {
	file := []byte(rand.Text())
	_, err := t.http.Upload(ctx, blossom.Upload, bytes.NewReader(file), int64(len(file)), sha256.Sum256(file))
	return err
}
