package cli

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/auth"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
)

type attestCmd struct {
	keyFlag    `embed:""`
	Agent      string `arg:"" help:"Public key of the agent, in hex or as npub."`
	Conditions string `help:"Restrictions on the attestation, joined by &: kind=N, created_at<UNIX_TIME or created_at>UNIX_TIME." env:"-" placeholder:"TEXT"`
}

// run prints the NIP-OA tag as JSON, for the agent to pass to --attestation.
func (c *attestCmd) run(_ context.Context, env env) error {
	agent, err := nip19.ParsePubKey(c.Agent)
	if err != nil {
		return usageError{fmt.Sprintf("%q: %v", c.Agent, err)}
	}
	key, err := c.load(env)
	if err != nil {
		return err
	}
	tag, err := auth.Attest(key, agent, c.Conditions)
	if err != nil {
		return usageError{err.Error()}
	}
	encoder := json.NewEncoder(env.Out)
	encoder.SetEscapeHTML(false) // conditions contain < and &
	return encoder.Encode(tag)
}

// parseAttestation validates the value of --attestation for an agent's key and returns the tags to
// authenticate with.
func parseAttestation(text string, agent nostr.PubKey) (nostr.Tags, error) {
	if text == "" {
		return nil, nil
	}
	var tag nostr.Tag
	if err := json.Unmarshal([]byte(text), &tag); err != nil {
		return nil, usageError{"--attestation must be the JSON array printed by client attest"}
	}
	if _, err := auth.ParseAttestation(tag, agent); err != nil {
		return nil, usageError{fmt.Sprintf("--attestation: %v", err)}
	}
	return nostr.Tags{tag}, nil
}
