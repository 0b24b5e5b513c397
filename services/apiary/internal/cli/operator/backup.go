package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"golang.org/x/term"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

// The ends of generated file names, as time layouts.
const (
	nameLayout    = "20060102T150405Z.tar.zst.age"
	damagedLayout = "20060102T150405Z.damaged.tar.zst.age"
)

// abandonedAge is how long a partial file must be unchanged before its backup counts as killed.
const abandonedAge = 12 * time.Hour

// Backup is the "apiary backup" command.
type Backup struct {
	File       string        `arg:"" help:"File to write, a directory for a dated file, or - for standard output."`
	Community  hostname      `help:"Back up only the community with this hostname." env:"-" placeholder:"HOST"`
	Recipient  []string      `help:"Public key to encrypt to, from age-keygen. Can be repeated." env:"-" placeholder:"age1..."`
	Passphrase config.Secret `help:"Passphrase to encrypt with, instead of a public key." secret:"text"`
	NoKeys     bool          `help:"Omit the relay's secret keys, which all communities share." env:"-"`
	Keep       uint          `help:"Number of dated files to keep in the directory. Damaged archives are counted separately. 0 keeps all." env:"-" placeholder:"N"`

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
	storage.isFullBackup = c.Community == ""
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
		// A generated name must show damage, and a bucket cannot rename. So the first damaged object starts
		// the archive again under the other name.
		//
		// Damage does not fail the command, because one lost file would then stop all later backups. A
		// scheduler would also retry, and each retry would write another archive and prune an older
		// damaged one. A damaged archive never replaces an intact one.
		relay.AllowDamaged = file == c.File
		if file == "-" {
			err = write(env.Out)
			env.Out = env.Err
		} else {
			err = store.write(ctx, file, write)
		}
		if errors.Is(err, backup.ErrDamagedObject) {
			relay.AllowDamaged = true
			file = c.datedFile(damagedLayout)
			err = store.write(ctx, file, write)
		}
		if err != nil {
			return err
		}
		// A failure would make a scheduler retry, and each retry would prune an older archive.
		if len(m.Damaged) > 0 {
			relay.Warnf(`the archive has everything but the damaged objects (%d); see "Repair damage" in the backup guide`,
				len(m.Damaged))
		}
		relay.Confirm(ctx, m)
		if err := c.prune(ctx, store, m, file); err != nil {
			relay.Warnf("the backup is complete, but older archives remain: %v", err)
		}
		return report(env, m, "created", file)
	})
}

func (c *Backup) recipients() ([]age.Recipient, error) {
	if c.Passphrase.IsSet() == (len(c.Recipient) > 0) {
		return nil, errors.New("archives are always encrypted; set either --recipient or APIARY_PASSPHRASE_FILE")
	}
	if c.Passphrase.IsSet() {
		passphrase, err := c.Passphrase.Text()
		if err != nil {
			return nil, fmt.Errorf("read APIARY_PASSPHRASE_FILE: %w", err)
		}
		r, err := age.NewScryptRecipient(passphrase)
		return []age.Recipient{r}, err
	}
	return age.ParseRecipients(strings.NewReader(strings.Join(c.Recipient, "\n")))
}

func (c *Backup) destination(env command.Env, store archiveStore) (string, error) {
	if store.isDir(c.File) {
		return c.datedFile(nameLayout), nil
	}
	if c.Keep > 0 {
		return "", command.Usagef("--keep requires a directory, but %s is not one; in a bucket, end it with a slash", c.File)
	}
	if out, ok := env.Out.(*os.File); ok && c.File == "-" && term.IsTerminal(int(out.Fd())) {
		return "", command.Usagef("standard output is a terminal; redirect it or name a file")
	}
	return c.File, nil
}

func (c *Backup) datedFile(layout string) string {
	return filepath.Join(c.File, c.namePrefix()+time.Now().UTC().Format(layout))
}

func (c *Backup) namePrefix() string { return cmp.Or(string(c.Community), "all_communities") + "-" }

// removeAbandoned deletes the files of killed backups, which could leave no space for the next one.
func (c *Backup) removeAbandoned() error {
	if c.Keep == 0 || c.Archives.Bucket != "" {
		return nil
	}
	entries, err := os.ReadDir(c.File)
	for _, f := range entries {
		name, _, partial := strings.Cut(f.Name(), datadir.PartialSuffix)
		info, statErr := f.Info()
		if partial && c.layoutOf(name) != "" && statErr == nil && time.Since(info.ModTime()) > abandonedAge {
			err = errors.Join(err, os.Remove(filepath.Join(c.File, f.Name())))
		}
	}
	return err
}

// layoutOf returns the layout of a generated file name of the same scope, or "" for any other name.
func (c *Backup) layoutOf(name string) string {
	date, ok := strings.CutPrefix(name, c.namePrefix())
	for _, layout := range []string{nameLayout, damagedLayout} {
		if _, err := time.Parse(layout, date); ok && err == nil {
			return layout
		}
	}
	return ""
}

// prune deletes the oldest dated files. It keeps them if the newest archive is empty, because the
// database may have been lost. Files that are dated after the new file are neither counted nor deleted. Either
// their clock or this one is wrong, and counting them could delete the new file. Damaged and undamaged
// archives never replace each other.
func (c *Backup) prune(ctx context.Context, store archiveStore, newest *backup.Manifest, file string) error {
	if c.Keep == 0 || len(newest.Communities) == 0 {
		return nil
	}
	names, err := store.list(ctx, c.File) // sorted by name, and therefore by date
	own := filepath.Base(file)
	names = slices.DeleteFunc(names, func(name string) bool { return c.layoutOf(name) != c.layoutOf(own) || name > own })
	var kept []string
	for ; uint(len(names)) > c.Keep; names = names[1:] { // one locked archive must not keep the others
		if removeErr := store.remove(ctx, filepath.Join(c.File, names[0])); removeErr != nil {
			kept = append(kept, names[0])
			err = cmp.Or(err, removeErr)
		}
	}
	if len(kept) > 0 {
		return fmt.Errorf("delete %d, starting with %s: %w", len(kept), kept[0], err)
	}
	return err
}
