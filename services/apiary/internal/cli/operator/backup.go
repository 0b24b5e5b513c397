package operator

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"golang.org/x/term"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/cli/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

// nameLayout is the end of a generated file name, as a time layout.
const nameLayout = "20060102T150405Z.tar.zst.age"

// abandonedAge is how long a partial file must be unchanged before its backup counts as killed.
const abandonedAge = 12 * time.Hour

// Backup is the "apiary backup" command.
type Backup struct {
	File       string        `arg:"" help:"File to write, a directory for a dated file, or - for standard output."`
	Community  hostname      `help:"Back up only the community with this hostname." env:"-" placeholder:"HOST"`
	Recipient  []string      `help:"Public key to encrypt to, from age-keygen. Can be repeated." env:"-" placeholder:"age1..."`
	Passphrase config.Secret `help:"Passphrase to encrypt with, instead of a public key."`
	NoKeys     bool          `help:"Omit the relay's secret keys, which all communities share." env:"-"`
	Keep       uint          `help:"Number of dated files to keep in the directory. 0 keeps all." env:"-" placeholder:"N"`

	Archives     ArchiveFlags `embed:""`
	StorageFlags `embed:""`
}

// Run implements command.Command.
func (c *Backup) Run(ctx context.Context, env command.Env) error {
	to, err := c.recipients()
	if err != nil {
		return command.WithCode(command.Usage, err)
	}
	store, err := c.Archives.store()
	if err != nil {
		return err
	}
	file, err := c.destination(env, store)
	if err != nil {
		return err
	}
	if err := c.removeAbandoned(); err != nil {
		env.Notef("warning: remove partial archives: %v", err)
	}
	storage, err := c.resolve(ctx)
	if err != nil {
		return err
	}
	keys := storage.keys
	if c.NoKeys {
		keys = nil
	}
	if c.Community == "" {
		storage.onConnect = func(relay *backup.Relay) { relay.Begin(ctx) }
	}
	return storage.with(ctx, env, false, func(relay *backup.Relay) (err error) {
		if !c.NoKeys && c.Community != "" {
			relay.Warnf("the archive holds the keys of the whole relay; use --no-keys for a tenant's copy")
		}
		var m *backup.Manifest
		write := func(out io.Writer) (err error) {
			bar := progress.Bytes(env.Progress(), "backing up", 0)
			defer func() { _ = bar.Close() }()
			m, err = relay.Backup(ctx, io.MultiWriter(out, bar), to, string(c.Community), keys)
			return err
		}
		if file == "-" {
			err = write(env.Out)
			env.Out = env.Err
		} else {
			err = store.write(ctx, file, write)
		}
		if err != nil {
			return err
		}
		relay.Confirm(ctx, m)
		return errors.Join(report(env, m, "created", file), c.prune(ctx, store, m, file))
	})
}

func (c *Backup) recipients() ([]age.Recipient, error) {
	if c.Passphrase.IsSet() == (len(c.Recipient) > 0) {
		return nil, errors.New("archives are always encrypted; set either --recipient or APIARY_PASSPHRASE_FILE")
	}
	if c.Passphrase.IsSet() {
		r, err := age.NewScryptRecipient(c.Passphrase.Reveal())
		return []age.Recipient{r}, err
	}
	return age.ParseRecipients(strings.NewReader(strings.Join(c.Recipient, "\n")))
}

func (c *Backup) destination(env command.Env, store archiveStore) (string, error) {
	if store.isDir(c.File) {
		return filepath.Join(c.File, c.namePrefix()+time.Now().UTC().Format(nameLayout)), nil
	}
	if c.Keep > 0 {
		return "", command.Usagef("--keep requires a directory, but %s is not one; in a bucket, end it with a slash", c.File)
	}
	if out, ok := env.Out.(*os.File); ok && c.File == "-" && term.IsTerminal(int(out.Fd())) {
		return "", command.Usagef("standard output is a terminal; redirect it or name a file")
	}
	return c.File, nil
}

func (c *Backup) namePrefix() string { return cmp.Or(string(c.Community), "all_communities") + "-" }

// removeAbandoned deletes the files of killed backups, which could leave no space for the next one.
func (c *Backup) removeAbandoned() error {
	if c.Keep == 0 || c.Archives.Bucket != "" {
		return nil
	}
	entries, err := os.ReadDir(c.File)
	for _, f := range entries {
		name, _, partial := strings.Cut(f.Name(), command.PartialSuffix)
		info, statErr := f.Info()
		if partial && c.isDated(name) && statErr == nil && time.Since(info.ModTime()) > abandonedAge {
			err = errors.Join(err, os.Remove(filepath.Join(c.File, f.Name())))
		}
	}
	return err
}

// isDated reports whether name is a generated file name of the same scope.
func (c *Backup) isDated(name string) bool {
	date, ok := strings.CutPrefix(name, c.namePrefix())
	_, err := time.Parse(nameLayout, date)
	return ok && err == nil
}

// prune deletes the oldest dated files. It keeps them if the newest archive is empty, because the
// database may have been lost. Files that are dated after the new file are neither counted nor deleted. Either
// their clock or this one is wrong, and counting them could delete the new file.
func (c *Backup) prune(ctx context.Context, store archiveStore, newest *backup.Manifest, file string) error {
	if c.Keep == 0 || len(newest.Communities) == 0 {
		return nil
	}
	names, err := store.list(ctx, c.File) // sorted by name, and therefore by date
	names = slices.DeleteFunc(names, func(name string) bool { return !c.isDated(name) || name > filepath.Base(file) })
	for ; err == nil && uint(len(names)) > c.Keep; names = names[1:] {
		err = store.remove(ctx, filepath.Join(c.File, names[0]))
	}
	return err
}
