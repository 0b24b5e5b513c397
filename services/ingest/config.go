package ingest

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/relaykey"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
)

// Config holds the ingest.* settings. See package config for the struct tags.
type Config struct {
	config.Shared `group:"internal"`

	RelayKey            config.Secret `help:"Hex secret key for relay-signed events. Features that need them are disabled without it. The all-in-one generates one by default." placeholder:"HEX"`
	PreviousRelayPubkey string        `help:"Hex public key of the relay key that --ingest.relay-key replaces. Setting it starts a rotation, which re-signs the relay's state events." placeholder:"PUBKEY" advanced:""`
	EscrowSecret        config.Secret `help:"Random secret of at least 32 characters that encrypts people's keys and tokens, and workflows' secrets. Company sign-in and hosted agents are disabled without it. To rotate it, list the new secret and then the old one, separated by a comma. The all-in-one generates one by default." placeholder:"SECRET"`
	PreviousEscrowID    string        `help:"ID of a lost escrow secret that --ingest.escrow-secret replaces. What the lost secret has encrypted stays unreadable." placeholder:"ID" advanced:""`
	SignInAllow         []string      `help:"Internal host names, IP addresses and CIDR prefixes at which any community's sign-in provider may be. Public addresses are always allowed." placeholder:"HOST"`
	// CommitTimeout is a flag only so that the failover tests can shorten it in a separate process.
	CommitTimeout time.Duration `help:"Maximum time to commit a batch, including retries." default:"10s" hidden:""`

	CommunityQuota int64 `help:"Default quota for the total size of a community's stored events. 0 disables the limit." default:"0" type:"size" min:"0" group:"Quotas" advanced:""`

	// The upper bound limits the cost of removing a member, which also removes the member's agents.
	AgentsPerOwner            int `help:"Maximum number of agents (NIP-OA) per owner in a community." default:"100" max:"10000" advanced:"" group:"Quotas"`
	ChannelsPerMember         int `help:"Maximum number of channels that a member and their agents can create. Owners and admins are exempt. 0 disables the limit." default:"500" min:"0" advanced:"" group:"Quotas"`
	ChannelsPerCommunity      int `help:"Maximum number of channels per community, including archived ones. 0 disables the limit." default:"10000" min:"0" advanced:"" group:"Quotas"`
	ConversationsPerMember    int `help:"Maximum number of direct message conversations that a member and their agents can start. Owners and admins are exempt. 0 disables the limit." default:"1000" min:"0" advanced:"" group:"Quotas"`
	ConversationsPerCommunity int `help:"Maximum number of direct message conversations in a community that is not closed. 0 disables the limit." default:"100000" min:"0" advanced:"" group:"Quotas"`
	RepositoriesPerKey        int `help:"Maximum number of hosted Git repositories that one key can own in a community. 0 disables the limit." default:"100" min:"0" advanced:"" group:"Quotas"`
	CommunitiesPerOwner       int `help:"Maximum number of communities that one key can own, including archived ones. 0 disables the limit." default:"100" min:"0" advanced:"" group:"Quotas"`

	JoinTerms          string `help:"Terms of use that users must accept to claim an invite. Requires a relay key." placeholder:"MARKDOWN" advanced:"" group:"Invites"`
	JoinPrivacy        string `help:"Privacy policy that users must accept to claim an invite. Requires a relay key." placeholder:"MARKDOWN" advanced:"" group:"Invites"`
	JoinAgeAttestation bool   `help:"Require users to confirm their age to claim an invite. Requires a relay key." advanced:"" group:"Invites"`

	CommitLogRetention  time.Duration `help:"Maximum time to keep deleted events and audit records for a consumer service that has not processed them. The consumer misses older ones." default:"168h" advanced:"" group:"Retention"`
	ModerationRetention time.Duration `help:"Time to keep moderation log entries. The latest 500 per community are always kept. 0 keeps all." default:"8760h" min:"0" advanced:"" group:"Retention"`

	PresenceReplicas   int   `help:"Number of replicas of the presence bucket. Use 3 with a NATS cluster." default:"1" max:"5" advanced:"" group:"NATS"`
	PresenceBucketSize int64 `help:"Maximum memory usage of the presence bucket. Updates are dropped when it is full." default:"64MiB" type:"size" advanced:"" group:"NATS"`

	// StreamWindow is the maximum number of pending submissions per gateway stream.
	StreamWindow int `default:"4096" group:"internal"`
	// QueueEvents is the maximum number of verified events queued behind the next batch. A stalled
	// community can occupy 1,024 per gateway.
	QueueEvents int `default:"32768" group:"internal"`
	// VerifyWorkers is the number of signature verification workers. Events over 16 KiB get a
	// separate pool, one third as large. 0 uses 75% of the CPUs.
	VerifyWorkers int `default:"0" min:"0" group:"internal"`
	// ExpiryInterval is the interval between purges of expired events (NIP-40). 0 disables purging.
	ExpiryInterval time.Duration `default:"30s" min:"0" group:"internal"`
	// PresenceTTL is the time a user stays online after the last report from their gateway.
	PresenceTTL time.Duration `default:"3m" min:"1s" group:"internal"`
	// AgentFramesPerSecond limits the observer frames (NIP-AO) of each agent. 0 disables the limit.
	AgentFramesPerSecond int `default:"100" min:"0" group:"internal"`
}

const (
	// Limits of one transaction. The NATS max_payload, 1 MiB by default, also caps the size.
	batchEvents = 1024
	batchBytes  = 896 << 10
	// pendingBytes is the maximum combined size of the events that are being verified or committed.
	pendingBytes = 128 << 20
)

// DefaultConfig returns the default settings.
func DefaultConfig() Config { return config.MustDefault(Config{}) }

// Validate reports all invalid settings.
func (c *Config) Validate() error {
	_, keyErr := c.relayKey()
	errs := []error{config.CheckRanges(c), keyErr}
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	_, secretErr := escrow.NewKeyring(c.EscrowSecret.Reveal())
	check(secretErr == nil, "escrow-secret: %w", secretErr)
	_, err := nostr.ParsePubKey(c.PreviousRelayPubkey)
	check(err == nil || c.PreviousRelayPubkey == "", "previous-relay-pubkey must be 64 hex digits")
	check(isJoinText(c.JoinTerms), "join-terms must be UTF-8 text of at most %d bytes", membership.MaxJoinText)
	check(isJoinText(c.JoinPrivacy), "join-privacy must be UTF-8 text of at most %d bytes", membership.MaxJoinText)
	return errors.Join(errs...)
}

// CheckKey reports settings that require a relay key if there is none. It is separate from Validate
// because the all-in-one generates its key after validation.
func (c *Config) CheckKey() error {
	if c.hasJoinPolicy() && !c.RelayKey.IsSet() {
		return errors.New("join-terms, join-privacy and join-age-attestation require relay-key")
	}
	return nil
}

func (c *Config) hasJoinPolicy() bool {
	return c.JoinTerms != "" || c.JoinPrivacy != "" || c.JoinAgeAttestation
}

func isJoinText(text string) bool {
	return len(text) <= membership.MaxJoinText && utf8.ValidString(text)
}

// joinPolicy returns the conditions for claiming an invite, or nil if there are none.
func (c *Config) joinPolicy(key *nostr.SecretKey) *membership.JoinPolicy {
	if !c.hasJoinPolicy() || key == nil {
		return nil
	}
	return membership.NewJoinPolicy(c.JoinTerms, c.JoinPrivacy, c.JoinAgeAttestation, []byte(key.Hex()))
}

// relayKey parses RelayKey. It returns nil if the key is unset.
func (c *Config) relayKey() (*nostr.SecretKey, error) {
	if !c.RelayKey.IsSet() {
		return nil, nil
	}
	key, err := nostr.ParseSecretKey(strings.TrimSpace(c.RelayKey.Reveal()))
	if err == nil {
		err = relaykey.CheckPrivate(key)
	}
	if err != nil {
		return nil, fmt.Errorf("relay-key: %w", err)
	}
	return key, nil
}

// EscrowIDs returns the IDs under which the database records the secrets in a value of
// Config.EscrowSecret.
func EscrowIDs(secrets string) ([]string, error) {
	keyring, err := escrow.NewKeyring(secrets)
	if err != nil {
		return nil, err
	}
	return keyring.HexIDs(), nil
}

// workers returns the sizes of the verification pools for small and large events. The default
// leaves CPU time for the commit path, which would otherwise wait behind verification batches.
func (c *Config) workers() (small, large int) {
	small = c.VerifyWorkers
	if small == 0 {
		small = max(runtime.GOMAXPROCS(0)*3/4, 1)
	}
	return small, max(small/3, 1)
}
