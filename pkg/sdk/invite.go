package sdk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// InviteOptions limits an invite code. The zero value uses the relay's defaults.
type InviteOptions struct {
	// TTL is how long the code is valid, rounded down to seconds.
	TTL time.Duration
	// MaxUses is the maximum number of keys that can join with the code. Nil means unlimited.
	MaxUses *uint32
	// Role is "member" or "guest". The default is "member".
	Role string
}

// Invite creates an invite code for the community (NIP-43). It requires an owner or admin.
func (c *Client) Invite(ctx context.Context, opts InviteOptions) (string, error) {
	request := struct {
		TTL     *int64  `json:"ttl_secs,omitempty"`
		MaxUses *uint32 `json:"max_uses,omitempty"`
		Role    string  `json:"role,omitempty"`
	}{MaxUses: opts.MaxUses, Role: opts.Role}
	if opts.TTL > 0 {
		request.TTL = new(int64(opts.TTL / time.Second))
	}
	var response struct {
		Code string `json:"code"`
	}
	err := c.Call(ctx, http.MethodPost, "/api/invites", request, &response)
	return response.Code, err
}

// Policy describes the terms that a user must accept before joining with an invite.
type Policy struct {
	// Version changes whenever the policy does. It is safe to paste into a shell.
	Version string
	// TermsURL and PrivacyURL are empty if the policy has no such page.
	TermsURL, PrivacyURL string
	// RequiresAge is set if users must also confirm that they meet the age requirement.
	RequiresAge bool
}

// Acceptance is a user's consent to a join policy. The zero value accepts nothing.
type Acceptance struct {
	Version      string
	AgeConfirmed bool
}

// PolicyError reports that an Acceptance does not satisfy the relay's current join policy.
type PolicyError struct {
	Policy     Policy
	Acceptance Acceptance
}

// Error describes what is missing.
func (e *PolicyError) Error() string {
	switch e.Acceptance.Version {
	case "":
		return "you must accept the relay's join policy"
	case e.Policy.Version:
		return "the join policy also requires you to confirm your age"
	}
	return "the accepted version is not the current join policy"
}

// Error codes of the join policy API.
const (
	policyRequired      = "join_policy_required"
	policyNotAccepted   = "join_policy_not_accepted"
	policyNotConfigured = "join_policy_not_configured"
)

var errPolicyChanged = errors.New("the join policy just changed; try again in a few seconds")

// validVersion excludes shell syntax and flags, because users copy the version into a command.
var validVersion = regexp.MustCompile(`^[\w.][\w.-]{0,127}$`)

// Join redeems an invite code (NIP-43). The error wraps a *PolicyError if the relay has a join
// policy that acceptance does not satisfy.
func (c *Client) Join(ctx context.Context, code string, acceptance Acceptance) error {
	api := client.NewHTTP(Config{URL: c.cfg.URL, Addr: c.cfg.Addr, DialContext: c.cfg.DialContext}) // unsigned
	defer api.Close()
	receipt, err := acceptPolicy(ctx, api, code, acceptance)
	if err != nil {
		return fmt.Errorf("accept join policy: %w", err)
	}
	request := &nostr.Event{Kind: nostr.KindRelayJoinRequest, Tags: nostr.Tags{{"-"}, {"claim", code}}}
	if receipt != "" {
		request.Tags = append(request.Tags, nostr.Tag{"policy_receipt", receipt})
	}
	_, joinErr := c.Publish(ctx, request)
	if !rejectedWith(joinErr, policyRequired) {
		return joinErr
	}
	if receipt != "" {
		return errPolicyChanged
	}
	policy, err := fetchPolicy(ctx, api)
	if err != nil {
		return fmt.Errorf("fetch join policy: %w", err)
	}
	if policy == nil {
		return joinErr
	}
	return &PolicyError{Policy: *policy, Acceptance: acceptance}
}

// LeaveCommunity builds a request to leave the community (NIP-43).
func LeaveCommunity() *nostr.Event {
	event := newCommand(nostr.KindRelayLeaveRequest)
	event.Tags = append(event.Tags, nostr.Tag{"-"})
	return event
}

func rejectedWith(err error, code string) bool {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && strings.HasSuffix(rejected.Message, code)
}

// fetchPolicy returns the relay's join policy, or nil if it has none.
func fetchPolicy(ctx context.Context, api *client.HTTPClient) (*Policy, error) {
	var response struct {
		Policy *struct {
			Terms       string `json:"terms_markdown"`
			Privacy     string `json:"privacy_markdown"`
			RequiresAge bool   `json:"age_attestation_required"`
			Version     string `json:"version"`
		} `json:"policy"`
	}
	// Other relay implementations do not have this route.
	err := api.Call(ctx, http.MethodGet, "/api/join-policy", nil, &response)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	p := response.Policy
	if p == nil {
		return nil, nil
	}
	if !validVersion.MatchString(p.Version) {
		return nil, errors.New("relay sent an invalid policy version")
	}
	policy := &Policy{Version: p.Version, RequiresAge: p.RequiresAge}
	if p.Terms != "" {
		policy.TermsURL = api.URL("/terms")
	}
	if p.Privacy != "" {
		policy.PrivacyURL = api.URL("/privacy")
	}
	return policy, nil
}

// acceptPolicy submits an acceptance and returns the receipt to present with the code. The receipt
// is empty if the user accepted nothing or the relay has no policy.
func acceptPolicy(ctx context.Context, api *client.HTTPClient, code string, a Acceptance) (string, error) {
	if a.Version == "" {
		return "", nil
	}
	policy, err := fetchPolicy(ctx, api)
	if policy == nil {
		return "", err
	}
	if policy.Version != a.Version || policy.RequiresAge && !a.AgeConfirmed {
		return "", &PolicyError{Policy: *policy, Acceptance: a}
	}
	body, err := json.Marshal(map[string]any{
		"code": code, "policy_version": a.Version, "age_confirmed": a.AgeConfirmed,
	})
	if err != nil {
		return "", err
	}
	var response struct {
		Receipt string `json:"receipt"`
	}
	err = api.Call(ctx, http.MethodPost, "/api/invites/accept-policy", body, &response)
	switch {
	case rejectedWith(err, policyNotConfigured):
		return "", nil
	case rejectedWith(err, policyNotAccepted):
		return "", errPolicyChanged
	}
	return response.Receipt, err
}
