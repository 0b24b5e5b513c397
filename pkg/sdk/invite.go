package sdk

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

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

var errPolicyChanged = errors.New("the join policy just changed; try again in a few seconds")

// validVersion excludes shell syntax and flags, because users copy the version into a command.
var validVersion = regexp.MustCompile(`^[\w.][\w.-]{0,127}$`)

// Join redeems an invite code (NIP-43). The error wraps a *PolicyError if the relay has a join
// policy that acceptance does not satisfy.
func (c *Client) Join(ctx context.Context, code string, acceptance Acceptance) error {
	unsigned := client.NewHTTP(Config{URL: c.cfg.URL, Addr: c.cfg.Addr, DialContext: c.cfg.DialContext})
	defer unsigned.Close()
	receipt, err := acceptPolicy(ctx, unsigned, code, acceptance)
	if err != nil {
		return fmt.Errorf("accept join policy: %w", err)
	}
	request := &nostr.Event{Kind: nostr.KindRelayJoinRequest, Tags: nostr.Tags{{"-"}, {"claim", code}}}
	if receipt != "" {
		request.Tags = append(request.Tags, nostr.Tag{"policy_receipt", receipt})
	}
	_, joinErr := c.Publish(ctx, request)
	if !rejectedWith(joinErr, errcode.JoinPolicyRequired) {
		return joinErr
	}
	if receipt != "" {
		return errPolicyChanged
	}
	policy, err := fetchPolicy(ctx, unsigned)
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

// rejectedWith reports whether err has one of Buzz's codes. Buzz and a WebSocket's OK have no field for
// it, and end the message with it instead.
func rejectedWith(err error, code errcode.Code) bool {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && (rejected.Code == code || strings.HasSuffix(rejected.Message, string(code)))
}

// fetchPolicy returns the relay's join policy, or nil if it has none.
func fetchPolicy(ctx context.Context, relay *client.HTTPClient) (*Policy, error) {
	// Other relay implementations do not have this route.
	response, err := api.GetJoinPolicy.Call(ctx, relay, api.Empty{})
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
		policy.TermsURL = relay.URL(api.GetTerms.Path())
	}
	if p.Privacy != "" {
		policy.PrivacyURL = relay.URL(api.GetPrivacy.Path())
	}
	return policy, nil
}

// acceptPolicy submits an acceptance and returns the receipt to present with the code. The receipt
// is empty if the user accepted nothing or the relay has no policy.
func acceptPolicy(ctx context.Context, relay *client.HTTPClient, code string, a Acceptance) (string, error) {
	if a.Version == "" {
		return "", nil
	}
	policy, err := fetchPolicy(ctx, relay)
	if policy == nil {
		return "", err
	}
	if policy.Version != a.Version || policy.RequiresAge && !a.AgeConfirmed {
		return "", &PolicyError{Policy: *policy, Acceptance: a}
	}
	accepted := api.PolicyAcceptance{Code: code, Version: a.Version, AgeConfirmed: a.AgeConfirmed}
	response, err := api.AcceptJoinPolicy.Call(ctx, relay, accepted)
	switch {
	case rejectedWith(err, errcode.JoinPolicyNotConfigured):
		return "", nil
	case rejectedWith(err, errcode.JoinPolicyNotAccepted):
		return "", errPolicyChanged
	}
	return response.Receipt, err
}
