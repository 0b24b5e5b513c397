package cli

import (
	"context"
	"errors"

	"github.com/apiary-relay/apiary/pkg/serviceauth"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/operator"
	"github.com/apiary-relay/apiary/services/apiary/internal/serve"
)

// directoryFlags are shared by the commands that call ingest.
type directoryFlags struct {
	operator.Flags `embed:""`
	Ingest         string `help:"Address of an ingest replica, to manage a cluster instead of the local server." env:"-" placeholder:"HOST:PORT"`
	Search         string `hidden:"" env:"-"` // accepted only to suggest --ingest
}

// with calls do with a connection to ingest.
func (f *directoryFlags) with(env command.Env, do func(*operator.Directory) error) error {
	if f.Search != "" {
		return command.Usagef("this command calls ingest; use --ingest instead of --search")
	}
	return f.WithTarget(serve.Ingest, f.Ingest, func(target string, credentials *serviceauth.Credentials) error {
		directory, err := operator.Dial(target, credentials, env)
		if err != nil { // a control socket is always a valid target
			return command.Usagef("--ingest: %v", err)
		}
		return errors.Join(do(directory), directory.Close())
	})
}

// listFlags are shared by the commands that call search.
type listFlags struct {
	operator.Flags `embed:""`
	Search         string `help:"Address of a search replica, to query a cluster instead of the local server." env:"-" placeholder:"HOST:PORT"`
	Limit          int    `help:"Maximum number of rows to print." default:"1000" env:"-"`
	Ingest         string `hidden:"" env:"-"` // accepted only to suggest --search
}

// with calls do with a connection to search.
func (f *listFlags) with(env command.Env, do func(*operator.Reader) error) error {
	switch {
	case f.Limit < 1:
		return command.Usagef("--limit must be at least 1")
	case f.Ingest != "":
		return command.Usagef("this command calls search; use --search instead of --ingest")
	}
	return f.WithTarget(serve.Search, f.Search, func(target string, credentials *serviceauth.Credentials) error {
		reader, err := operator.DialReader(target, credentials, env, f.Limit)
		if err != nil {
			return command.Usagef("--search: %v", err)
		}
		return errors.Join(do(reader), reader.Close())
	})
}

type communityListCmd struct {
	listFlags `embed:""`
}

func (c *communityListCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(r *operator.Reader) error { return r.Communities(ctx) })
}

type communityMembersCmd struct {
	listFlags `embed:""`
	Host      string `arg:"" help:"Hostname of the community."`
}

func (c *communityMembersCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(r *operator.Reader) error { return r.Members(ctx, c.Host) })
}

type communityCreateCmd struct {
	directoryFlags `embed:""`
	Host           string   `arg:"" help:"Hostname that clients connect to. Include a port to match only that port."`
	Aliases        []string `arg:"" optional:"" help:"Additional hostnames."`
	Name           string   `help:"Name shown to clients." env:"-"`
	Description    string   `help:"Description shown to clients." env:"-"`
	Access         string   `help:"Access policy: open (any authenticated key), closed (members only) or public (no authentication for public data)." enum:"open,closed,public" default:"closed" env:"-"`
	IfMissing      bool     `help:"Succeed without changes if the hostname belongs to an existing or deleted community." env:"-"`
	Owner          string   `help:"Public key of the owner. Required for a closed community." env:"-" placeholder:"PUBKEY"`
}

func (c *communityCreateCmd) Run(ctx context.Context, env command.Env) error {
	if c.Access == "closed" && c.Owner == "" {
		return command.Usagef("a closed community requires --owner")
	}
	return c.with(env, func(d *operator.Directory) error {
		return d.CreateCommunity(ctx, operator.Create{
			Host: c.Host, Aliases: c.Aliases, Name: c.Name, Description: c.Description, Access: c.Access, Owner: c.Owner,
			IfMissing: c.IfMissing,
		})
	})
}

type communitySetCmd struct {
	directoryFlags `embed:""`
	Host           string  `arg:"" help:"Hostname of the community."`
	Access         string  `help:"Access policy: open (any authenticated key), closed (members only) or public (no authentication for public data)." enum:",open,closed,public" default:"" env:"-"`
	Name           *string `help:"Name shown to clients." env:"-"`
	Description    *string `help:"Description shown to clients." env:"-"`
	UnknownKinds   string  `help:"Policy for unknown event kinds: allow, or registry-only to reject them." enum:",allow,registry-only" default:"" env:"-"`
	Agents         string  `help:"Policy for agents (NIP-OA) in a closed community: admit (agents of members have access) or refuse (agents must be members)." enum:",admit,refuse" default:"" env:"-"`
}

func (c *communitySetCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error {
		return d.UpdateCommunity(ctx, operator.Update{
			Host: c.Host, Access: c.Access, Name: c.Name, Description: c.Description, UnknownKinds: c.UnknownKinds,
			Agents: c.Agents,
		})
	})
}

type inviteOwnerCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community."`
	URL            string `help:"Public URL of the community, such as https://team.example, to print a link instead of the code." env:"-" placeholder:"URL"`
}

func (c *inviteOwnerCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error { return d.InviteOwner(ctx, c.Host, c.URL) })
}

type communityQuotaCmd struct {
	directoryFlags `embed:""`
	Host           string   `arg:"" help:"Hostname of the community."`
	Changes        []string `arg:"" optional:"" name:"name=value" help:"Quotas to set: connections, event-rate, req-rate, http-rate (all rates are per second) or media-size. A value is a limit, unlimited or default."`
}

func (c *communityQuotaCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error { return d.Quotas(ctx, c.Host, c.Changes) })
}

type memberAddCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community."`
	Pubkey         string `arg:"" help:"Public key (hex or npub)."`
	Role           string `help:"Role: owner, admin, member or guest." enum:"owner,admin,member,guest" default:"member" env:"-"`
}

func (c *memberAddCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error {
		return d.PutMember(ctx, c.Host, c.Pubkey, c.Role)
	})
}

type memberRemoveCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community."`
	Pubkey         string `arg:"" help:"Public key (hex or npub)."`
}

func (c *memberRemoveCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error {
		return d.RemoveMember(ctx, c.Host, c.Pubkey)
	})
}

type retentionCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community."`
	Period         string `arg:"" optional:"" help:"New period: a number of days such as 90d, forever, or default."`
	Channel        string `help:"Set the period of this channel instead of the community." env:"-" placeholder:"ID"`
	DryRun         bool   `help:"Count what the resulting policy would delete, and change nothing." env:"-"`
}

func (c *retentionCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error {
		return d.Retention(ctx, c.Host, c.Channel, c.Period, c.DryRun)
	})
}
