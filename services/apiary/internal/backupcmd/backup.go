package backupcmd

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

	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

// nameLayout is the end of a generated file name, as a time layout.
const nameLayout = "20060102T150405Z.tar.zst.age"

// Backup is the "apiary backup" command.
type Backup struct {
	File       string        `arg:"" help:"File to write, a directory for a dated file, or - for standard output."`
	Community  hostname      `help:"Back up only the community with this hostname." env:"-" placeholder:"HOST"`
	Recipient  []string      `help:"Public key to encrypt to, from age-keygen. Can be repeated." env:"-" placeholder:"age1..."`
	Passphrase config.Secret `help:"Passphrase to encrypt with, instead of a public key."`
	NoKeys     bool          `help:"Omit the relay's secret keys, which all communities share." env:"-"`
	Keep       uint          `help:"Number of dated files to keep in the directory. 0 keeps all." env:"-" placeholder:"N"`

	StorageFlags `embed:""`
}

// Run implements command.Command.
func (c *Backup) Run(ctx context.Context, env command.Env) error {
	to, err := c.recipients()
	if err != nil {
		return command.WithCode(command.Usage, err)
	}
	file, err := c.destination(env)
	if err != nil {
		return err
	}
	var keys map[string]string
	if !c.NoKeys {
		if keys, err = c.keys(); err != nil {
			return err
		}
	}
	var m *backup.Manifest
	write := func(out io.Writer) error {
		return c.with(ctx, env, false, func(relay *backup.Relay) (err error) {
			if !c.NoKeys && (keys[backup.RelayKey] == "" || keys[backup.AuditKey] == "") {
				relay.Warnf("the archive lacks a key; set --ingest.relay-key and --audit.signing-key, or --no-keys")
			}
			bar := progress.Bytes(env.Progress(), "backing up", 0)
			defer bar.Close()
			m, err = relay.Backup(ctx, io.MultiWriter(out, bar), to, string(c.Community), keys)
			return err
		})
	}
	if file == "-" {
		err, env.Out = write(env.Out), env.Err
	} else {
		err = command.WriteFile(file, write)
	}
	if err != nil {
		return err
	}
	return errors.Join(report(env, m, "created", file), c.prune())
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

func (c *Backup) destination(env command.Env) (string, error) {
	if info, err := os.Stat(c.File); err == nil && info.IsDir() {
		return filepath.Join(c.File, c.namePrefix()+time.Now().UTC().Format(nameLayout)), nil
	}
	if c.Keep > 0 {
		return "", command.Usagef("--keep requires an existing directory, but %s is not one", c.File)
	}
	if out, ok := env.Out.(*os.File); ok && c.File == "-" && term.IsTerminal(int(out.Fd())) {
		return "", command.Usagef("standard output is a terminal; redirect it or name a file")
	}
	return c.File, nil
}

func (c *Backup) namePrefix() string { return cmp.Or(string(c.Community), "all_communities") + "-" }

// prune deletes the oldest dated files of the same scope.
func (c *Backup) prune() error {
	if c.Keep == 0 {
		return nil
	}
	files, err := os.ReadDir(c.File) // sorted by name, and therefore by date
	files = slices.DeleteFunc(files, func(f os.DirEntry) bool {
		date, ok := strings.CutPrefix(f.Name(), c.namePrefix())
		_, err := time.Parse(nameLayout, date)
		return !ok || err != nil
	})
	for ; err == nil && uint(len(files)) > c.Keep; files = files[1:] {
		err = os.Remove(filepath.Join(c.File, files[0].Name()))
	}
	return err
}
