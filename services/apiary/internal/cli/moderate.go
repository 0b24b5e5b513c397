package cli

import (
	"context"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/apiary/internal/clientcmd"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type reportCmd struct {
	targetFlags `embed:""`
	Text        string `arg:"" optional:"" help:"Explanation for the moderators, or - to read standard input."`
	Type        string `help:"Report type: nudity, malware, profanity, illegal, spam, impersonation or other." enum:"nudity,malware,profanity,illegal,spam,impersonation,other" default:"other" env:"-"`
}

func (c *reportCmd) Run(ctx context.Context, env command.Env) error {
	text, err := env.ReadText(c.Text)
	if err != nil {
		return err
	}
	return c.publishForTarget(ctx, env, func(event *nostr.Event, _ nostr.PubKey) (*nostr.Event, error) {
		return clientcmd.Report(event, c.Type, text), nil
	})
}

// sanctionFlags are shared by the commands that impose or lift a ban or timeout.
type sanctionFlags struct {
	sendFlags `embed:""`
	Pubkey    string `arg:"" help:"Public key, in hex or as npub."`
	Reason    string `help:"Reason to record in the moderation log." env:"-" placeholder:"TEXT"`
}

// sanction sends a moderation command and prints verb followed by the target's key.
func (f *sanctionFlags) sanction(
	ctx context.Context, env command.Env, kind nostr.Kind, ttl command.Duration, verb string,
) error {
	key, err := command.ParsePubKey(f.Pubkey)
	if err != nil {
		return err
	}
	tags := append(nostr.Tags{{"p", key.String()}}, sanctionTags(ttl, f.Reason)...)
	return f.execute(ctx, env, kind, tags, "%s %s", verb, f.Pubkey)
}

// sanctionTags returns the expiration and reason tags. A zero ttl means no expiration.
func sanctionTags(ttl command.Duration, reason string) (tags nostr.Tags) {
	if ttl > 0 {
		expires := time.Now().Add(time.Duration(ttl))
		tags = append(tags, nostr.Tag{"expiration", strconv.FormatInt(expires.Unix(), 10)})
	}
	if reason != "" {
		tags = append(tags, nostr.Tag{"reason", reason})
	}
	return tags
}

type banCmd struct {
	sanctionFlags `embed:""`
	For           command.Duration `help:"Length of the ban, such as 12h or 7d. Default: permanent." env:"-" placeholder:"TIME"`
}

func (c *banCmd) Run(ctx context.Context, env command.Env) error {
	return c.sanction(ctx, env, nostr.KindBan, c.For, "banned")
}

type unbanCmd struct {
	sanctionFlags `embed:""`
}

func (c *unbanCmd) Run(ctx context.Context, env command.Env) error {
	return c.sanction(ctx, env, nostr.KindUnban, 0, "unbanned")
}

type timeoutCmd struct {
	sanctionFlags `embed:""`
	For           command.Duration `help:"Length of the timeout, such as 10m or 7d, at most 365d." required:"" env:"-" placeholder:"TIME"`
}

func (c *timeoutCmd) Run(ctx context.Context, env command.Env) error {
	return c.sanction(ctx, env, nostr.KindTimeout, c.For, "timed out")
}

type untimeoutCmd struct {
	sanctionFlags `embed:""`
}

func (c *untimeoutCmd) Run(ctx context.Context, env command.Env) error {
	return c.sanction(ctx, env, nostr.KindUntimeout, 0, "lifted the timeout for")
}

type resolveCmd struct {
	sendFlags `embed:""`
	Report    string           `arg:"" help:"Report ID, in hex or as note or nevent."`
	Action    string           `arg:"" help:"Action to take: delete (the event); kick, ban or timeout (its author); dismiss or escalate (the report)." enum:"delete,kick,ban,timeout,dismiss,escalate"`
	For       command.Duration `help:"Length of a ban or timeout, such as 12h or 7d. Bans are permanent by default." env:"-" placeholder:"TIME"`
	Reason    string           `help:"Reason to record in the moderation log." env:"-" placeholder:"TEXT"`
}

func (c *resolveCmd) Run(ctx context.Context, env command.Env) error {
	id, err := command.ParseID(c.Report)
	switch {
	case err != nil:
		return err
	case c.Action == "timeout" && c.For == 0:
		return command.Usagef("the timeout action requires --for")
	case c.For > 0 && c.Action != "timeout" && c.Action != "ban":
		return command.Usagef("--for applies only to the ban and timeout actions")
	}
	status, verb := "resolved", "resolved"
	switch c.Action {
	case "dismiss":
		status, verb = "dismissed", "dismissed"
	case "escalate":
		verb = "escalated"
	}
	tags := nostr.Tags{{"report", id.String()}, {"status", status}, {"action", c.Action}}
	tags = append(tags, sanctionTags(c.For, c.Reason)...)
	return c.execute(ctx, env, nostr.KindResolveReport, tags, "%s report %s", verb, c.Report)
}
