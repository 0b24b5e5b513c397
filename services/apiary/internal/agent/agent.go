// Package agent connects an Agent Client Protocol (ACP) agent to a workspace. Mentions and direct
// messages become prompts, and the agent's responses become replies.
//
// Each accepted message gets one reply, even across crashes. It is saved together with the
// subscription position, and its signed reply is saved before it is published. An interrupted turn
// runs again.
package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/datadir"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

const (
	// maxQueued is the number of unanswered messages beyond which only the owner's are accepted.
	maxQueued = 1000
	// noticeTimeout limits the publication of an event that may be dropped, and a name lookup.
	noticeTimeout = 3 * time.Second
)

// Config configures Run.
type Config struct {
	Agent ProcessConfig
	// Owner can prompt the agent, answer its permission requests and send !cancel and !shutdown.
	Owner nostr.PubKey
	// RespondsTo reports whether another user can prompt the agent.
	RespondsTo func(nostr.PubKey) bool
	// StateDir holds the queue. Only one process can use it at a time.
	StateDir string
	// MaxTurns is the maximum number of concurrent turns, each in a different channel.
	MaxTurns int
	// TurnTimeout limits one turn.
	TurnTimeout time.Duration
	// DailyTurns is the maximum number of turns per UTC day, or 0 for no limit. Only the owner's own
	// messages can use the last tenth.
	DailyTurns int
	// PermissionTimeout is how long the owner has to answer a permission request that Agent.Allow does
	// not cover. If it is 0, such requests are denied without asking.
	PermissionTimeout time.Duration
	Log               *slog.Logger
}

type runner struct {
	Config
	relay   *sdk.Client
	queue   *queue
	agents  *pool
	slots   chan struct{} // semaphore for MaxTurns
	workers *errgroup.Group
	pending pendingRequests
}

var errShutdown = errors.New("the owner requested a shutdown")

// Run answers messages until ctx is done or the owner sends !shutdown, and then returns nil. It
// fails if the agent does not start, the relay denies access or the queue cannot be saved.
func Run(ctx context.Context, relay *sdk.Client, cfg Config) error {
	dir, err := datadir.Open(cfg.StateDir)
	if err != nil {
		return fmt.Errorf("open agent state: %w", err)
	}
	defer func() { _ = dir.Close() }()
	q, inbox, err := openQueue(dir.Path("queue.json"))
	if err != nil {
		return err
	}
	r := &runner{
		Config: cfg, relay: relay, queue: q,
		agents: &pool{cfg: cfg.Agent, log: cfg.Log}, slots: make(chan struct{}, cfg.MaxTurns),
	}
	defer r.agents.close()
	if err = r.serve(ctx, inbox); ctx.Err() != nil || errors.Is(err, errShutdown) {
		return nil
	}
	return err
}

func (r *runner) serve(ctx context.Context, inbox *sdk.Inbox) error {
	spare, err := r.agents.get(ctx, "") // reports a broken command now instead of in a thread
	if err != nil {
		return err
	}
	r.agents.put(spare)
	r.Log.InfoContext(ctx, "agent started", slog.Any("pubkey", r.relay.PubKey()), slog.Any("owner", r.Owner))

	r.workers, ctx = errgroup.WithContext(ctx)
	for _, j := range r.queue.heads() {
		r.startWorker(ctx, j)
	}
	r.workers.Go(func() error {
		if err := r.relay.KeepPresence(ctx, "online"); err != nil {
			r.Log.WarnContext(ctx, "presence update failed", slog.Any("error", err))
		}
		return nil
	})
	r.workers.Go(func() error {
		for message, err := range r.relay.Mentions(ctx, sdk.MentionOptions{Inbox: inbox, Owner: r.Owner}) {
			if err == nil {
				err = r.receive(ctx, message, inbox)
			}
			if err != nil {
				return err
			}
		}
		return r.queue.skip(inbox) // covers the messages ignored since the last save
	})
	return r.workers.Wait()
}

// controlPattern matches a command, optionally preceded by a mention.
var controlPattern = regexp.MustCompile(
	`^\s*(?:(?:@([^\n!]+?)|nostr:\S+)\s+)?(!cancel|!shutdown|!(?:approve|deny) +\w+)\s*$`)

// command returns the command that content consists of, or "" if it is a prompt.
func (r *runner) command(ctx context.Context, content string) string {
	match := controlPattern.FindStringSubmatch(content)
	if match == nil {
		return ""
	}
	// Several words are a mention only if they are the agent's name.
	if name := match[1]; len(strings.Fields(name)) > 1 {
		ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
		defer cancel()
		own, err := r.ownName(ctx)
		if err != nil {
			r.Log.WarnContext(ctx, "name lookup failed", slog.Any("error", err))
		}
		if !strings.EqualFold(name, own) {
			return ""
		}
	}
	return match[2]
}

// receive queues or obeys a message and saves the position after it. Ignoring a message saves
// nothing, because any user can send one and it is harmless to receive it again.
func (r *runner) receive(ctx context.Context, message sdk.Event, inbox *sdk.Inbox) error {
	j, err := r.accept(ctx, message)
	if err != nil {
		return err
	}
	fromOwner := message.PubKey == r.Owner // a workflow cannot send commands
	var command string
	if j != nil {
		command = r.command(ctx, message.Content)
	}
	switch {
	case j == nil && fromOwner:
		return nil // the owner is talking to someone else
	case j == nil, !fromOwner && command != "":
		r.Log.InfoContext(ctx, "message ignored", slog.Any("message", message.Event))
		return nil
	case isAnswer(command):
		if !r.pending.answer(command) {
			r.Log.InfoContext(ctx, "answer matches no open permission request", slog.Any("message", message.Event))
		}
		return nil
	case command == "!shutdown":
		return cmp.Or(r.queue.skip(inbox), errShutdown)
	case command != "":
		return r.queue.cancel(channelOf(message), inbox)
	case !fromOwner && r.queue.len() >= maxQueued:
		r.notify(ctx, markReply(sdk.Reply(message.Event, "I have too many requests. Please ask again later."), message))
		return r.queue.skip(inbox)
	default:
		first, err := r.queue.push(j, inbox)
		if first && err == nil {
			r.startWorker(ctx, j)
		}
		return err
	}
}

// startWorker answers a channel's jobs in order, starting with j, until there are none left.
func (r *runner) startWorker(ctx context.Context, j *job) {
	r.workers.Go(func() (err error) {
		for j != nil && err == nil {
			if err = r.answer(ctx, j); err == nil {
				j, err = r.queue.pop(j)
			}
		}
		return err
	})
}

// notify publishes an event on a best-effort basis.
func (r *runner) notify(ctx context.Context, event *nostr.Event) {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	_, _ = r.relay.Publish(ctx, event)
}

func markReply(reply *nostr.Event, to sdk.Event) *nostr.Event {
	reply.Tags = append(reply.Tags, nostr.Tag{kind.AgentReplyTag, to.ID.String()})
	return sdk.Mention(reply, to.PubKey)
}

func channelOf(message sdk.Event) string {
	channel, _ := message.Channel()
	return channel
}
