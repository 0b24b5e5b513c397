package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/apiary/internal/clientcmd"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type inviteCmd struct {
	sendFlags `embed:""`
	For       command.Duration `help:"How long the code is valid, such as 12h or 7d, at most 30d. Default: 3d." env:"-" placeholder:"TIME"`
	Uses      *uint32          `help:"Maximum number of users who can join with the code. Default: unlimited." env:"-" placeholder:"N"`
}

// Run prints only the code, so that scripts can capture it.
func (c *inviteCmd) Run(ctx context.Context, env command.Env) error {
	cfg, err := c.Config(env)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	code, err := clientcmd.Invite(ctx, cfg, clientcmd.InviteOptions{TTL: time.Duration(c.For), MaxUses: c.Uses})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(env.Out, code)
	return err
}

type joinCmd struct {
	sendFlags    `embed:""`
	Code         string `arg:"" help:"The invite code."`
	AcceptPolicy string `help:"Accept this version of the relay's join policy. Run without this flag to see the policy, if any." env:"-" placeholder:"VERSION"`
	ConfirmAge   bool   `help:"Confirm that you meet the join policy's age requirement. Requires --accept-policy." env:"-"`
}

func (c *joinCmd) Run(ctx context.Context, env command.Env) error {
	if c.ConfirmAge && c.AcceptPolicy == "" {
		return command.Usagef("--confirm-age requires --accept-policy; run without both to see the join policy")
	}
	cfg, err := c.Config(env)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	acceptance := clientcmd.Acceptance{Version: c.AcceptPolicy, AgeConfirmed: c.ConfirmAge}
	err = clientcmd.Join(ctx, cfg, c.Code, acceptance, env.Err)
	if policyErr, ok := errors.AsType[*clientcmd.PolicyError](err); ok {
		return errors.New(policyInstructions(policyErr))
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(env.Out, "joined %s\n", c.Relay)
	return err
}

// policyInstructions explains where to read the join policy and how to accept it.
func policyInstructions(err *clientcmd.PolicyError) string {
	text, policy := err.Error(), err.Policy
	if policy.TermsURL != "" {
		text += "\n    terms    " + policy.TermsURL
	}
	if policy.PrivacyURL != "" {
		text += "\n    privacy  " + policy.PrivacyURL
	}
	flags := "--accept-policy " + policy.Version
	if policy.RequiresAge {
		text += "\n    age      confirmation required"
		flags += " --confirm-age"
	}
	return text + "\nTo accept, run the command again with " + flags
}

type leaveCmd struct {
	sendFlags `embed:""`
}

func (c *leaveCmd) Run(ctx context.Context, env command.Env) error {
	return c.execute(ctx, env, nostr.KindRelayLeaveRequest, nostr.Tags{{"-"}}, "left %s", c.Relay)
}
