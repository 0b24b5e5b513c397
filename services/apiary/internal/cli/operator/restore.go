package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/pkg/text/charset"
	"github.com/apiary-relay/apiary/services/apiary/internal/backup"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
	"github.com/apiary-relay/apiary/services/apiary/internal/progress"
)

// Restore is the "apiary restore" command.
type Restore struct {
	File       string        `arg:"" help:"Archive to read, or - for standard input."`
	Community  hostname      `help:"Restore only the community that had this hostname." env:"-" placeholder:"HOST"`
	As         hostname      `help:"Replace the community's hostnames with this one." env:"-" placeholder:"HOST"`
	Beside     bool          `help:"Restore a copy that can exist beside the original. It requires --as, starts archived, and has no workflows, webhooks or audit history." env:"-"`
	Identity   string        `help:"File with the secret key to decrypt with, from age-keygen." env:"-" placeholder:"FILE"`
	Passphrase config.Secret `help:"Passphrase to decrypt with, instead of a secret key." secret:"text"`
	Check      bool          `help:"Verify and list the archive without restoring it. This needs no database." env:"-"`
	KeysDir    string        `help:"Directory to write the archive's secret keys to. The default is the data directory, unless --postgres.url or --check is set." env:"-" placeholder:"DIR"`

	Archives     ArchiveFlags `embed:""`
	JournalFlags `embed:""`
	StorageFlags `embed:""`
}

// Run implements command.Command.
func (c *Restore) Run(ctx context.Context, env command.Env) error {
	if c.Beside && c.As == "" {
		return command.Usagef("--beside requires --as, because the original keeps its hostname")
	}
	in := env.In
	size := int64(0)
	if c.File != "-" {
		f, n, err := c.openFile(ctx)
		if err != nil {
			return err
		}
		defer f.Close()
		size = n
		in = f
		defer context.AfterFunc(ctx, func() { _ = f.Close() })() // interrupts --check
	}
	bar := progress.Bytes(env.Progress(), "reading", size)
	archive, err := c.open(io.TeeReader(in, bar))
	status := "restored"
	switch {
	case err != nil:
	case c.Check:
		status = "verified"
		err = archive.Check()
		if err == nil {
			err = writeKeys(env, c.KeysDir, archive)
		}
		if len(archive.Damaged) > 0 {
			status = "damaged"
		}
	default:
		err = c.restore(ctx, env, archive)
	}
	_ = bar.Close()
	if err != nil {
		return err
	}
	if len(archive.Damaged) > 0 && !c.AllowDamaged {
		err = fmt.Errorf("the archive has everything but the listed objects (%d); restore it with --allow-damaged",
			len(archive.Damaged))
	}
	return errors.Join(report(env, &archive.Manifest, status, c.File), err)
}

// openFile does not choose the newest archive of a directory, which may be from after the loss.
func (c *Restore) openFile(ctx context.Context) (io.ReadCloser, int64, error) {
	store, err := c.Archives.store()
	if err != nil {
		return nil, 0, err
	}
	if !store.isDir(c.File) {
		return store.open(ctx, c.File)
	}
	names, err := store.list(ctx, c.File)
	if err != nil {
		return nil, 0, err
	}
	return nil, 0, command.Usagef("%s is a directory; name one of its %d files: %s", c.File, len(names),
		strings.Join(names, ", "))
}

func (c *Restore) identities() ([]age.Identity, error) {
	if c.Passphrase.IsSet() == (c.Identity != "") {
		return nil, errors.New("set either --identity or APIARY_PASSPHRASE_FILE to decrypt the archive")
	}
	if c.Passphrase.IsSet() {
		return passphraseIdentities(c.Passphrase)
	}
	lines := strings.Split(strings.TrimSpace(c.Identity), "\n") // age-keygen prints comments before the key
	if err := config.CheckSecretPath(lines[len(lines)-1]); err != nil {
		return nil, command.Usagef("--identity: %v", err)
	}
	text, err := charset.ReadFile(c.Identity, 1)
	if err != nil {
		return nil, err
	}
	return age.ParseIdentities(strings.NewReader(text))
}

// passphraseIdentities tries the file's text and then its undecoded content, with which releases up to 0.10.0
// encrypted their archives.
func passphraseIdentities(passphrase config.Secret) ([]age.Identity, error) {
	undecoded, err := age.NewScryptIdentity(passphrase.Reveal())
	if text, _ := passphrase.Text(); text != "" && text != passphrase.Reveal() {
		decoded, textErr := age.NewScryptIdentity(text)
		return []age.Identity{decoded, undecoded}, errors.Join(err, textErr)
	}
	return []age.Identity{undecoded}, err
}

// open reads the manifest and applies --community and --as to it.
func (c *Restore) open(in io.Reader) (*backup.Archive, error) {
	identities, err := c.identities()
	if err != nil {
		return nil, command.WithCode(command.Usage, err)
	}
	archive, err := backup.Open(in, identities...)
	if err == nil && c.Community != "" {
		err = archive.Select(string(c.Community))
	}
	if err != nil || c.As == "" {
		return archive, err
	}
	if n := len(archive.Communities); n != 1 {
		return nil, command.Usagef("--as requires --community, because the archive has %d communities", n)
	}
	archive.Communities[0].Hosts = []string{string(c.As)}
	if c.Beside {
		archive.Beside()
	}
	return archive, nil
}

func (c *Restore) restore(ctx context.Context, env command.Env, archive *backup.Archive) (err error) {
	if archive.Replay, err = c.replay(ctx, env); err != nil {
		return err
	}
	storage, err := c.resolve(ctx)
	if err != nil {
		return err
	}
	dir := c.KeysDir
	if dir == "" && !storage.url.IsSet() {
		dir = storage.dir
	}
	// This comes first, so that the operator can still cancel.
	key := storage.keys[backup.AuditKey]
	if !c.Beside && key != archive.Keys[backup.AuditKey] && (key != "" || dir == "") {
		env.Notef("warning: the relay may have other keys than the archive, in which case each restored audit log gets " +
			"a log.resigned entry; before a new relay's first start, extract the keys with --check --keys-dir")
	}
	archive.OwnEscrowSecret = storage.keys[backup.EscrowKey]
	archive.SaveKeys = func() error { return writeKeys(env, dir, archive) }
	err = storage.with(ctx, env, true, func(relay *backup.Relay) error { return relay.Restore(ctx, archive) })
	if err == nil && archive.Replay.Queued > 0 {
		env.Notef("%s", describeQueued(archive.Replay))
	}
	return err
}

// writeKeys does nothing if dir is empty, and never replaces a key.
func writeKeys(env command.Env, dir string, archive *backup.Archive) error {
	for _, name := range backup.KeyNames() {
		key := archive.Keys[name]
		file := keyFile(dir, name)
		if key == "" || dir == "" {
			continue
		}
		have, _, err := datadir.LoadOrCreate(file, func() ([]byte, error) { return []byte(key), nil })
		if err != nil {
			return err
		}
		if string(have) != key {
			env.Notef("warning: kept %s, which differs from the key in the archive", file)
		}
	}
	return nil
}
