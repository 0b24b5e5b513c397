package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/services/apiary/internal/clientcmd"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// mediaCommands are the subcommands of "apiary client media".
type mediaCommands struct {
	List     mediaListCmd     `cmd:"" help:"List your uploads, newest first."`
	Delete   mediaDeleteCmd   `cmd:"" help:"Delete one of your uploads."`
	Usage    mediaUsageCmd    `cmd:"" help:"Show the storage used by the community and its largest users (admins)."`
	Settings mediaSettingsCmd `cmd:"" help:"Show or change the community's media policy (admins)."`
	Block    mediaBlockCmd    `cmd:"" help:"Remove a file and prevent it from being uploaded again (admins)."`
	Unblock  mediaUnblockCmd  `cmd:"" help:"Allow a blocked file to be uploaded again (admins)."`
}

type uploadCmd struct {
	command.ClientFlags `embed:""`
	File                string `arg:"" help:"File to upload."`
	Original            bool   `help:"Store the file unchanged. By default, metadata such as the GPS position is removed from JPEG, PNG, GIF, WebP and MP4 files." env:"-"`
}

func (c *uploadCmd) Run(ctx context.Context, env command.Env) error {
	cfg, err := c.Config(env)
	if err != nil {
		return err
	}
	d, err := clientcmd.Upload(ctx, cfg, c.File, c.Original, env.Err)
	if err != nil {
		return err
	}
	if env.JSON {
		return json.NewEncoder(env.Out).Encode(d)
	}
	_, err = fmt.Fprintln(env.Out, command.Printable(d.URL))
	return err
}

// attach uploads a file and adds it to event.
func (f *sendFlags) attach(ctx context.Context, env command.Env, event *nostr.Event, file string) error {
	cfg, err := f.Config(env)
	if err != nil {
		return err
	}
	d, err := clientcmd.Upload(ctx, cfg, file, false, env.Err)
	if err != nil {
		return err
	}
	clientcmd.Attach(event, d, filepath.Base(file))
	return nil
}

// blobArg selects a stored file.
type blobArg struct {
	Blob string `arg:"" help:"The file's SHA-256 or URL. The host of a URL is ignored in favor of --relay."`
}

func (a *blobArg) hash() (blossom.Hash, error) {
	hash, _, err := blossom.ParseName(path.Base(a.Blob))
	if err != nil {
		return hash, command.Usagef("%q is not a SHA-256 hash or a URL that ends in one", a.Blob)
	}
	return hash, nil
}

type downloadCmd struct {
	command.ClientFlags `embed:""`
	blobArg             `embed:""`
	Output              string `short:"o" help:"File to create, or - for standard output. Default: the file name in the URL." env:"-" placeholder:"FILE"`
	Thumbnail           bool   `help:"Download the image's thumbnail." env:"-"`
}

func (c *downloadCmd) Run(ctx context.Context, env command.Env) error {
	hash, err := c.hash()
	if err != nil {
		return err
	}
	name := path.Base(c.Blob)
	if c.Thumbnail {
		name = hash.String() + "." + blossom.ThumbnailExt
	}
	cfg, err := c.Config(env)
	if err != nil {
		return err
	}
	if c.Output == "-" {
		return clientcmd.Download(ctx, cfg, name, env.Out, env.Err)
	}
	output := filepath.Clean(cmp.Or(c.Output, name))
	f, err := os.OpenFile(output, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists; remove it or choose another --output", output)
	} else if err != nil {
		return err
	}
	if err := errors.Join(clientcmd.Download(ctx, cfg, name, f, env.Err), f.Close()); err != nil {
		return errors.Join(err, os.Remove(output))
	}
	_, err = fmt.Fprintln(env.Out, output)
	return err
}

// call runs fn with the client configuration and the timeout.
func (f *sendFlags) call(ctx context.Context, env command.Env, fn func(context.Context, client.Config) error) error {
	cfg, err := f.Config(env)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	return fn(ctx, cfg)
}

type mediaListCmd struct {
	sendFlags `embed:""`
}

func (c *mediaListCmd) Run(ctx context.Context, env command.Env) error {
	return c.call(ctx, env, func(ctx context.Context, cfg client.Config) error {
		return clientcmd.ListBlobs(ctx, cfg, env.Out)
	})
}

type mediaUsageCmd struct {
	sendFlags `embed:""`
}

func (c *mediaUsageCmd) Run(ctx context.Context, env command.Env) error {
	return c.call(ctx, env, func(ctx context.Context, cfg client.Config) error {
		return clientcmd.MediaUsage(ctx, cfg, env.Out)
	})
}

type mediaSettingsCmd struct {
	sendFlags   `embed:""`
	Downloads   string `help:"Download access: public, members, or auto for members only while the community is closed." env:"-" placeholder:"POLICY"`
	Attachments string `help:"Attachments allowed in channel messages: local for files uploaded to the community, or any." env:"-" placeholder:"POLICY"`
}

func (c *mediaSettingsCmd) Run(ctx context.Context, env command.Env) error {
	settings := blossom.Settings{Downloads: c.Downloads, Attachments: c.Attachments}
	return c.call(ctx, env, func(ctx context.Context, cfg client.Config) error {
		return clientcmd.MediaSettings(ctx, cfg, settings, env.Out)
	})
}

// blobFlags are shared by the commands that change one stored file.
type blobFlags struct {
	sendFlags `embed:""`
	blobArg   `embed:""`
}

func (f *blobFlags) change(
	ctx context.Context, env command.Env, fn func(context.Context, client.Config, blossom.Hash) error, confirmation string,
) error {
	hash, err := f.hash()
	if err != nil {
		return err
	}
	err = f.call(ctx, env, func(ctx context.Context, cfg client.Config) error { return fn(ctx, cfg, hash) })
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(env.Out, confirmation, hash)
	return err
}

type mediaDeleteCmd struct {
	blobFlags `embed:""`
}

func (c *mediaDeleteCmd) Run(ctx context.Context, env command.Env) error {
	return c.change(ctx, env, clientcmd.DeleteBlob, "deleted")
}

type mediaBlockCmd struct {
	blobFlags `embed:""`
}

func (c *mediaBlockCmd) Run(ctx context.Context, env command.Env) error {
	return c.change(ctx, env, clientcmd.BlockBlob, "blocked")
}

type mediaUnblockCmd struct {
	blobFlags `embed:""`
}

func (c *mediaUnblockCmd) Run(ctx context.Context, env command.Env) error {
	return c.change(ctx, env, clientcmd.UnblockBlob, "unblocked")
}
