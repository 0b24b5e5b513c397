package apiary

import (
	"errors"
	"fmt"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/serviceauth"
	"github.com/apiary-relay/apiary/services/audit"
	"github.com/apiary-relay/apiary/services/fanout"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/ingest"
	"github.com/apiary-relay/apiary/services/media"
	"github.com/apiary-relay/apiary/services/search"
	"github.com/apiary-relay/apiary/services/workflow"
)

// Config holds the settings of all services, under the same names as in the separate programs.
type Config struct {
	Gateway  gateway.Config  `embed:"" prefix:"gateway." group:"Gateway"`
	Ingest   ingest.Config   `embed:"" prefix:"ingest." group:"Ingest"`
	Fanout   fanout.Config   `embed:"" prefix:"fanout." group:"Fanout"`
	Search   search.Config   `embed:"" prefix:"search." group:"Search"`
	Audit    audit.Config    `embed:"" prefix:"audit." group:"Audit"`
	Workflow workflow.Config `embed:"" prefix:"workflow." group:"Workflow"`
	Media    media.Config    `embed:"" prefix:"media." group:"Media"`
	Shared   config.Shared   `embed:"" group:"Cluster-wide settings"`
}

// DefaultConfig returns the default settings.
func DefaultConfig() Config { return config.MustDefault(Config{}) }

// Services returns the descriptors of all services, bound to cfg. They are in start order: each
// service comes after its peers.
func Services(cfg *Config) []boot.Descriptor {
	return []boot.Descriptor{
		search.Describe(&cfg.Search),
		fanout.Describe(&cfg.Fanout),
		ingest.Describe(&cfg.Ingest),
		audit.Describe(&cfg.Audit),
		workflow.Describe(&cfg.Workflow),
		media.Describe(&cfg.Media),
		gateway.Describe(&cfg.Gateway),
	}
}

// Callers returns the names that need a key for internal calls: the operator and all services.
func Callers() []string {
	names := []string{serviceauth.Operator}
	for _, d := range Services(&Config{}) {
		names = append(names, d.Name)
	}
	return names
}

// NATSUsers returns the NATS users and permissions for the services' keys. See bus.UsersConfig.
func NATSUsers(keys serviceauth.Keyring) string {
	permissions := map[string]bus.Permissions{}
	for _, d := range Services(&Config{}) {
		permissions[d.Name] = d.NATS
	}
	return bus.UsersConfig(keys, permissions)
}

// Validate checks that the advertised relay key matches the signing key. Each service validates its
// own settings.
func (c *Config) Validate() error {
	pubkey := c.relayPubkey()
	switch {
	case c.Gateway.RelayPubkey == "" || c.Gateway.RelayPubkey == pubkey:
		return nil
	case !c.Ingest.RelayKey.IsSet():
		return errors.New("gateway.relay-pubkey requires ingest.relay-key")
	case pubkey == "":
		return nil // ingest reports the malformed key
	}
	return fmt.Errorf("gateway.relay-pubkey does not match ingest.relay-key; omit it or set it to %s", pubkey)
}

// relayPubkey returns the public key for ingest.relay-key, or "" if that is unset or malformed.
func (c *Config) relayPubkey() string {
	key, err := nostr.ParseSecretKey(strings.TrimSpace(c.Ingest.RelayKey.Reveal()))
	if err != nil {
		return ""
	}
	return key.PubKey().String()
}
