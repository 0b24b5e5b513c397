package cli

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/services/apiary/internal/clientcmd"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// sendFlags are shared by the commands that publish an event.
type sendFlags struct {
	command.ClientFlags `embed:""`
	Timeout             time.Duration `help:"Maximum time to wait, including retries." default:"30s" env:"-"`
}

// buildFunc returns the unsigned event to publish. It may query the relay.
type buildFunc func(ctx context.Context, cfg client.Config) (*nostr.Event, error)

// send builds, signs and publishes an event. It returns the event and the relay's OK message.
func (f *sendFlags) send(ctx context.Context, env command.Env, build buildFunc) (*nostr.Event, string, error) {
	cfg, err := f.Config(env)
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	event, err := build(ctx, cfg)
	if err != nil {
		return nil, "", err
	}
	message, err := clientcmd.Publish(ctx, cfg, event, env.Err)
	return event, message, err
}

// publish sends an event and prints its ID. Any OK message goes to standard error.
func (f *sendFlags) publish(ctx context.Context, env command.Env, build buildFunc) error {
	event, message, err := f.send(ctx, env, build)
	if err != nil {
		return err
	}
	if message != "" {
		fmt.Fprintln(env.Err, command.Printable(message))
	}
	_, err = fmt.Fprintln(env.Out, event.ID)
	return err
}

// execute sends a command event and prints a confirmation.
func (f *sendFlags) execute(
	ctx context.Context, env command.Env, kind nostr.Kind, tags nostr.Tags, format string, args ...any,
) error {
	_, _, err := f.send(ctx, env, func(context.Context, client.Config) (*nostr.Event, error) {
		return &nostr.Event{Kind: kind, Tags: tags}, nil
	})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Out, format+"\n", args...)
	return err
}

// create sends a command that creates a channel and prints the channel ID. The ID comes from the
// relay's response or, failing that, from the command.
func (f *sendFlags) create(ctx context.Context, env command.Env, event *nostr.Event) error {
	_, message, err := f.send(ctx, env, func(context.Context, client.Config) (*nostr.Event, error) {
		return event, nil
	})
	if err != nil {
		return err
	}
	id, err := clientcmd.CreatedChannel(message)
	if err != nil {
		named, ok := event.Channel()
		if !ok {
			return err
		}
		id = named
	}
	_, err = fmt.Fprintln(env.Out, command.Printable(id))
	return err
}

// eventFlags describe an event of any kind.
type eventFlags struct {
	Channel string   `help:"Channel to publish in." env:"-" placeholder:"ID"`
	Kind    []int    `help:"Event kind. Default: 1, or 9 in a channel." env:"-" placeholder:"N" sep:"none"`
	Tag     []string `help:"Tag to add, as NAME=VALUE, a bare NAME or a JSON array. A value may be an npub, note, nevent or naddr. The name - marks a protected event (NIP-70). Repeatable." env:"-" placeholder:"NAME=VALUE" sep:"none"`
	Text    string   `arg:"" help:"Event content, or - to read standard input."`
}

// event returns the unsigned event.
func (f *eventFlags) event(env command.Env) (*nostr.Event, error) {
	event := &nostr.Event{Kind: nostr.KindText, Tags: nostr.Tags{}}
	if f.Channel != "" {
		event.Kind = nostr.KindChat
		event.Tags = append(event.Tags, nostr.Tag{"h", f.Channel})
	}
	switch {
	case len(f.Kind) > 1:
		return nil, command.Usagef("--kind may be given only once")
	case len(f.Kind) == 1 && (f.Kind[0] < 0 || f.Kind[0] > math.MaxUint16):
		return nil, command.Usagef("--kind %d is out of range (0 to 65535)", f.Kind[0])
	case len(f.Kind) == 1:
		event.Kind = nostr.Kind(f.Kind[0])
	}
	for _, arg := range f.Tag {
		tag, err := parseTag(arg)
		if err != nil {
			return nil, err
		}
		event.Tags = append(event.Tags, tag)
	}
	var err error
	event.Content, err = env.ReadText(f.Text)
	return event, err
}

type publishCmd struct {
	sendFlags  `embed:""`
	eventFlags `embed:""`
	Attach     []string `help:"File to upload and attach. Repeatable." env:"-" placeholder:"FILE" sep:"none"`
}

func (c *publishCmd) Run(ctx context.Context, env command.Env) error {
	event, err := c.event(env)
	if err != nil {
		return err
	}
	for _, file := range c.Attach {
		if err := c.attach(ctx, env, event, file); err != nil {
			return err
		}
	}
	return c.publish(ctx, env, func(context.Context, client.Config) (*nostr.Event, error) { return event, nil })
}

type signCmd struct {
	command.KeyFlag `embed:""`
	eventFlags      `embed:""`
}

// Run prints the event instead of publishing it.
func (c *signCmd) Run(_ context.Context, env command.Env) error {
	event, err := c.event(env)
	if err != nil {
		return err
	}
	key, err := c.Load(env)
	if err != nil {
		return err
	}
	event.CreatedAt = time.Now().Unix()
	if err := event.Sign(key); err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Out, "%s\n", event.AppendJSON(nil))
	return err
}

// targetFlags are shared by the commands that act on an existing event.
type targetFlags struct {
	sendFlags `embed:""`
	ID        string `arg:"" help:"Event ID, in hex or as note or nevent."`
}

// publishForTarget fetches the target event and publishes the event that build derives from it.
func (f *targetFlags) publishForTarget(
	ctx context.Context, env command.Env, build func(event *nostr.Event, signer nostr.PubKey) (*nostr.Event, error),
) error {
	id, err := command.ParseID(f.ID)
	if err != nil {
		return err
	}
	return f.publish(ctx, env, func(ctx context.Context, cfg client.Config) (*nostr.Event, error) {
		event, err := clientcmd.Find(ctx, cfg, id)
		if err != nil {
			return nil, err
		}
		return build(event, cfg.Key.PubKey())
	})
}

type replyCmd struct {
	targetFlags `embed:""`
	Text        string `arg:"" help:"Reply text, or - to read standard input."`
}

func (c *replyCmd) Run(ctx context.Context, env command.Env) error {
	text, err := env.ReadText(c.Text)
	if err != nil {
		return err
	}
	return c.publishForTarget(ctx, env, func(event *nostr.Event, _ nostr.PubKey) (*nostr.Event, error) {
		return clientcmd.Reply(event, text), nil
	})
}

type reactCmd struct {
	targetFlags `embed:""`
	Reaction    string `arg:"" help:"An emoji, + or -." default:"+"`
}

func (c *reactCmd) Run(ctx context.Context, env command.Env) error {
	return c.publishForTarget(ctx, env, func(event *nostr.Event, _ nostr.PubKey) (*nostr.Event, error) {
		return clientcmd.React(event, c.Reaction), nil
	})
}

type editCmd struct {
	targetFlags `embed:""`
	Text        string `arg:"" help:"New text, or - to read standard input."`
}

func (c *editCmd) Run(ctx context.Context, env command.Env) error {
	text, err := env.ReadText(c.Text)
	if err != nil {
		return err
	}
	return c.publishForTarget(ctx, env, func(event *nostr.Event, _ nostr.PubKey) (*nostr.Event, error) {
		return clientcmd.Edit(event, text)
	})
}

type deleteCmd struct {
	targetFlags `embed:""`
	Reason      string `help:"Reason for the deletion." env:"-" placeholder:"TEXT"`
}

func (c *deleteCmd) Run(ctx context.Context, env command.Env) error {
	return c.publishForTarget(ctx, env, func(event *nostr.Event, signer nostr.PubKey) (*nostr.Event, error) {
		return clientcmd.Delete(event, signer, c.Reason), nil
	})
}
