package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/sdk/lookup"
)

// KeyFlag selects the signing key, or an API token.
type KeyFlag struct {
	Key string `help:"Secret key file, which client keygen creates, or the name given to apiary login. Default: apiary/client.key in the user's configuration directory, which is created on first use." placeholder:"FILE"`
	// The field is not named Token, so that a command can have an argument of that name.
	APIToken config.Secret `name:"token" help:"API token to use instead of the key or the saved session, unless the command must sign. Prefer the environment variable to the flag."`
}

// Path returns the name of the key file.
func (f *KeyFlag) Path() (string, error) {
	if err := config.CheckSecretPath(f.Key); err != nil {
		return "", Usagef("--key: %v", err)
	}
	if f.Key != "" {
		return f.Key, nil
	}
	base, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("locate default key file: %w; use --key", err)
	}
	return filepath.Join(base, "apiary", "client.key"), nil
}

// Load reads the key file. It creates only the default file, so that a mistyped name does not become a new identity.
// It fails if there is an API token, because the user means to act as the token's issuer.
func (f *KeyFlag) Load(env Env) (*nostr.SecretKey, error) { return f.load(env, f.Key == "") }

// LoadOrCreate is like Load, and also creates a file that the user has named.
func (f *KeyFlag) LoadOrCreate(env Env) (*nostr.SecretKey, error) { return f.load(env, true) }

func (f *KeyFlag) load(env Env, create bool) (*nostr.SecretKey, error) {
	if f.APIToken.IsSet() {
		return nil, Usagef("this command needs a key, and cannot use an API token; unset APIARY_TOKEN")
	}
	path, err := f.Path()
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(path); !create && errors.Is(err, fs.ErrNotExist) {
		return nil, Usagef("the key file %s does not exist; check its name, run apiary login, or create it with: "+
			"apiary client keygen --key %[1]s", path)
	}
	key, created, err := LoadKey(path)
	if err != nil {
		return nil, err
	}
	if created {
		env.Notef("generated key %s (public key %s)", path, key.PubKey())
	}
	return key, nil
}

// ClientFlags are shared by the commands that connect to a relay.
type ClientFlags struct {
	Relay   string `help:"Relay URL. Use ws:// or wss:// for WebSocket, or http:// or https:// for signed HTTP requests. An invite link also works. After apiary login, the default is that relay." default:"ws://localhost:3000"`
	Connect string `help:"Address to connect to instead of the host in --relay, for example before DNS is set up." placeholder:"HOST:PORT" hostport:"empty"`
	KeyFlag `embed:""`

	Attestation string `help:"Attestation that identifies this key as an agent, as printed by client attest." placeholder:"JSON"`

	opened *sdk.Client  // left by Resolve for With
	issuer nostr.PubKey // of APIToken, once Resolve has asked the relay
}

// Target checks the relay's URL, and returns a configuration without a key.
func (f *ClientFlags) Target() (client.Config, error) {
	if base, _, ok := lookup.InviteLink(f.Relay); ok {
		f.Relay = base
	}
	relay, err := url.Parse(f.Relay)
	if err != nil || relay.Host == "" || !slices.Contains([]string{"ws", "wss", "http", "https"}, relay.Scheme) {
		return client.Config{}, Usagef("--relay %q is not a ws://, wss://, http:// or https:// URL", f.Relay)
	}
	return client.Config{URL: f.Relay, Addr: f.Connect}, nil
}

// Config is like Target, but also has the API token, or else the session for the relay, or else the key.
func (f *ClientFlags) Config(env Env) (client.Config, error) {
	cfg, err := f.Target()
	if err != nil {
		return cfg, err
	}
	if f.APIToken.IsSet() {
		if rest, ok := strings.CutPrefix(cfg.URL, "ws"); ok { // a WebSocket takes no token
			cfg.URL = "http" + rest
		}
		cfg.Token = f.APIToken.Reveal()
		cfg.Issuer = f.issuer
		return cfg, nil
	}
	sessions, err := f.Sessions()
	if err != nil {
		return cfg, err
	}
	if session, ok := sessions[SessionURL(cfg)]; ok {
		return session.Apply(cfg)
	}
	if cfg.Key, err = f.Load(env); err != nil {
		return cfg, err
	}
	cfg.AuthTags, err = parseAttestation(f.Attestation, cfg.Key.PubKey())
	return cfg, err
}

// parseAttestation validates the value of --attestation for an agent's key and returns the tags to
// authenticate with.
func parseAttestation(text string, agent nostr.PubKey) (nostr.Tags, error) {
	if text == "" {
		return nil, nil
	}
	var tag nostr.Tag
	if err := json.Unmarshal([]byte(text), &tag); err != nil {
		return nil, Usagef("--attestation must be the JSON array printed by client attest")
	}
	if _, err := auth.ParseAttestation(tag, agent); err != nil {
		return nil, Usagef("--attestation: %v", err)
	}
	return nostr.Tags{tag}, nil
}

// ParseID parses an event ID given as 64 hex digits, note or nevent.
func ParseID(text string) (nostr.ID, error) {
	if id, err := nostr.ParseID(strings.ToLower(text)); err == nil {
		return id, nil
	}
	ref, err := nip19.Decode(strings.TrimPrefix(text, "nostr:"))
	if err != nil || (ref.Type != nip19.Note && ref.Type != nip19.Event) {
		return nostr.ID{}, Usagef("invalid event ID %q: expected 8 to 64 hex digits, note or nevent", text)
	}
	return ref.ID, nil
}

// ParsePubKey parses a public key given as 64 hex digits, npub or nprofile.
func ParsePubKey(text string) (nostr.PubKey, error) {
	key, err := nip19.ParsePubKey(text)
	if err != nil {
		return key, Usagef("%q: %v", text, err)
	}
	return key, nil
}

// PubKey is an argument or flag that accepts the same forms as ParsePubKey. Unlike [User], it suits
// a setting, whose meaning must not change when someone takes a name.
type PubKey struct {
	Key nostr.PubKey
	// Text is the key as the user wrote it.
	Text string
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *PubKey) UnmarshalText(text []byte) (err error) {
	p.Text = string(text)
	p.Key, err = ParsePubKey(p.Text)
	return err
}
