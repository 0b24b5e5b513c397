package cli

import (
	"context"

	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/operator"
)

type aliasCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community."`
	Alias          string `arg:"" help:"Hostname to add or remove."`
	Remove         bool   `help:"Remove the alias instead of adding it." env:"-"`
}

func (c *aliasCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error {
		if c.Remove {
			return d.RemoveAlias(ctx, c.Host, c.Alias)
		}
		return d.AddAlias(ctx, c.Host, c.Alias)
	})
}

type transferCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community."`
	Pubkey         string `arg:"" help:"Public key of the new owner (hex or npub)."`
	From           string `help:"Public key of the current owner. Defaults to the longest-serving owner, if any." env:"-" placeholder:"PUBKEY"`
}

func (c *transferCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error { return d.Transfer(ctx, c.Host, c.Pubkey, c.From) })
}

type archiveCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community."`
}

func (c *archiveCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error { return d.Archive(ctx, c.Host) })
}

type unarchiveCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community."`
}

func (c *unarchiveCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error { return d.Unarchive(ctx, c.Host) })
}

type communityDeleteCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname of the community, which must be archived."`
	Owner          string `help:"Public key of the owner, as confirmation. If there is no owner, assign one with the transfer command first." required:"" env:"-" placeholder:"PUBKEY"`
	Request        string `help:"Idempotency key, 1 to 128 bytes. Repeat the command with the same key to see its progress. Defaults to the hostname." env:"-" placeholder:"ID"`
}

func (c *communityDeleteCmd) Run(ctx context.Context, env command.Env) error {
	request := c.Request
	if request == "" {
		request = c.Host
	}
	return c.with(env, func(d *operator.Directory) error { return d.Delete(ctx, c.Host, c.Owner, request) })
}

type releaseCmd struct {
	directoryFlags `embed:""`
	Host           string `arg:"" help:"Hostname to release."`
}

func (c *releaseCmd) Run(ctx context.Context, env command.Env) error {
	return c.with(env, func(d *operator.Directory) error { return d.Release(ctx, c.Host) })
}
