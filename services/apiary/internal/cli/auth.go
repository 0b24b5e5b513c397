package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/services/apiary"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type authKeygenCmd struct {
	Dir   string   `arg:"" help:"Directory for the keys. Existing keys are kept."`
	Extra []string `arg:"" optional:"" help:"Additional keys to create, named CALLER.LABEL, such as gateway.next or operator.alice."`
	Relay bool     `help:"Also create the relay key, the audit signing key and the escrow secret." env:"-"`
}

func (c *authKeygenCmd) Run(_ context.Context, env command.Env) error {
	callers := apiary.Callers()
	for _, name := range c.Extra {
		if !slices.Contains(callers, serviceauth.CallerOf(name)) || filepath.Base(name) != name {
			return command.Usagef("invalid key name %q: want CALLER.LABEL, where CALLER is one of %s",
				name, strings.Join(callers, ", "))
		}
	}
	if err := rejectRestoredKeys(c.Dir); err != nil {
		return err
	}
	ring, err := serviceauth.LoadKeyring(c.Dir, append(callers, c.Extra...)...)
	if err != nil {
		return err
	}
	if c.Relay {
		if err := createRelayKeys(c.Dir); err != nil {
			return err
		}
	}
	trusted := filepath.Join(c.Dir, "trusted-keys")
	dropped, err := writeTrustedKeys(trusted, ring)
	if err != nil {
		return err
	}
	for _, caller := range dropped {
		env.Notef("Retired a key of %s, because no file has it any more.", caller)
	}
	users := filepath.Join(c.Dir, "nats-users.conf")
	if err := datadir.Replace(users, []byte(apiary.NATSUsers(ring))); err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(ring))
	result := command.Fields{"keys": names, "trusted_keys_file": trusted, "nats_users_file": users}
	return env.Print(result, "Trusted keys: %s\n\nGive each service its own key and the public keys:\n"+
		"    APIARY_AUTH_KEY_FILE=%s\n    APIARY_AUTH_TRUSTED_KEYS=$(cat %s)\n\n"+
		"To restrict NATS, include %s in its authorization block and set --nats.use-auth-key.",
		strings.Join(names, ", "), serviceauth.KeyFile(c.Dir, "SERVICE"), trusted, users)
}

// writeTrustedKeys makes the file at path trust the keys of ring, and retire its other keys. It returns
// the caller of each key that it has newly retired.
func writeTrustedKeys(path string, ring serviceauth.Keyring) ([]string, error) {
	previous, err := os.ReadFile(path) //nolint:gosec // the operator's directory
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	entries, dropped, err := ring.Supersede(strings.Split(string(previous), ","))
	if err != nil {
		return nil, err
	}
	return dropped, datadir.Replace(path, []byte(strings.Join(entries, ",")))
}

// rejectRestoredKeys fails if dir holds the keys of a backup or of a data directory. They would be taken
// for service keys, and --relay would create new ones that cannot decrypt the relay's data.
func rejectRestoredKeys(dir string) error {
	for _, name := range []string{"relay.key", "escrow.key"} {
		path := filepath.Join(dir, name)
		if _, err := os.Stat(path); err == nil {
			return fmt.Errorf("%s is not a service key; create those in another directory, without --relay, "+
				"and keep using relay.key, audit.key and escrow.key (the chart reads them from dataKeys.existingSecret)", path)
		}
	}
	return nil
}

// createRelayKeys creates the missing files in dir. Their names are the chart's default Secret entries.
func createRelayKeys(dir string) error {
	for _, name := range []string{"audit-key", "escrow-secret"} {
		if _, _, err := datadir.LoadOrCreate(filepath.Join(dir, name), randomHexKey); err != nil {
			return err
		}
	}
	path := filepath.Join(dir, "relay-key")
	text, _, err := datadir.LoadOrCreate(path, randomHexKey)
	if err != nil {
		return err
	}
	key, err := nostr.ParseSecretKey(string(text))
	if err != nil {
		return fmt.Errorf("read key file %s: %w", path, err)
	}
	return datadir.Replace(filepath.Join(dir, "relay-pubkey"), []byte(key.PubKey().String()))
}

func randomHexKey() ([]byte, error) {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return nil, err
	}
	return []byte(key.Hex()), nil
}
