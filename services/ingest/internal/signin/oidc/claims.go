package oidc

import (
	"context"
	"errors"
	"fmt"
	"net/mail"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/services/ingest/internal/signin/account"
)

// Limits on claims. Longer values are ignored.
const (
	maxClaimBytes = 255
	maxURLBytes   = 2048
	maxGroups     = 1000
)

// errBadToken is wrapped by errors whose text is safe to show.
var errBadToken = errors.New("the provider's ID token is not valid")

// claimSet is the decoded JSON of an ID token or a UserInfo response.
type claimSet map[string]any

// find returns the claim with the given name, or else follows it as a dotted path.
func (set claimSet) find(name string) any {
	if value, ok := set[name]; ok {
		return value
	}
	first, rest, _ := strings.Cut(name, ".")
	if nested, ok := set[first].(map[string]any); ok {
		return claimSet(nested).find(rest)
	}
	return nil
}

// text returns value if it is a string that Postgres can store, of at most limit bytes.
func text(value any, limit int) string {
	if s, _ := value.(string); len(s) <= limit && !strings.ContainsRune(s, 0) {
		return s
	}
	return ""
}

// verifiedEmail returns the address if the provider vouches for it. Entra says so with xms_edov, and
// some providers send a string.
func (set claimSet) verifiedEmail() string {
	address := strings.ToLower(text(set["email"], maxClaimBytes))
	parsed, err := mail.ParseAddress(address)
	verified := set["email_verified"] == true || set["email_verified"] == "true" || set["xms_edov"] == true
	if err != nil || parsed.Address != address || !verified {
		return ""
	}
	return address
}

// groups returns the distinct values of a claim that is a string or an array of strings.
func (set claimSet) groups(claim string) (groups []string) {
	values, ok := set.find(claim).([]any)
	if !ok {
		values = []any{set.find(claim)}
	}
	for _, value := range values {
		if group := text(value, maxClaimBytes); group != "" {
			groups = append(groups, group)
		}
	}
	slices.Sort(groups)
	groups = slices.Compact(groups)
	return groups[:min(len(groups), maxGroups)]
}

// parseClaims combines an ID token's claims with those from UserInfo. Either can be nil.
func parseClaims(p account.Provider, token, userInfo claimSet) account.Claims {
	source := func(name string) claimSet {
		if token.find(name) != nil {
			return token
		}
		return userInfo
	}
	value := func(name string, limit int) string { return text(source(name).find(name), limit) }
	c := account.Claims{
		Subject: value("sub", maxClaimBytes), SessionID: value("sid", maxClaimBytes),
		ExternalID: value(p.ExternalIDClaim, maxClaimBytes), Name: value("name", maxClaimBytes),
		VerifiedEmail: token.verifiedEmail(), Groups: source(p.GroupsClaim).groups(p.GroupsClaim),
	}
	if c.Name == "" {
		c.Name = value("preferred_username", maxClaimBytes)
	}
	if c.VerifiedEmail == "" {
		c.VerifiedEmail = userInfo.verifiedEmail()
	}
	c.Picture = value("picture", maxURLBytes)
	return c
}

// verify returns the claims of the ID token in a token response, or nil if there is none.
func (c *client) verify(ctx context.Context, response *oauth2.Token) (set claimSet, err error) {
	raw, _ := response.Extra("id_token").(string)
	if raw == "" {
		return nil, nil
	}
	token, err := c.verifier.Verify(ctx, raw)
	if _, expired := errors.AsType[*oidc.TokenExpiredError](err); expired {
		return nil, fmt.Errorf("%w: it has expired", errBadToken)
	}
	if err != nil || token.Claims(&set) != nil {
		return nil, fmt.Errorf("%w: its signature, issuer or audience is wrong", errBadToken)
	}
	switch party, named := set["azp"]; {
	case named && party != c.ClientID:
		return nil, fmt.Errorf("%w: it was issued to another client", errBadToken)
	case text(set["sub"], maxClaimBytes) == "":
		return nil, fmt.Errorf("%w: it has no subject", errBadToken)
	}
	return set, nil
}

// claims returns what the provider says about subject. It asks the UserInfo endpoint if the ID token,
// which can be nil, omits the address or the groups.
func (c *client) claims(
	ctx context.Context, response *oauth2.Token, token claimSet, subject string,
) (account.Claims, error) {
	if token != nil && token["sub"] != subject {
		return account.Claims{}, fmt.Errorf("%w: it is about another account", errBadToken)
	}
	var userInfo claimSet
	if c.remote.UserInfoEndpoint() != "" && (token["email"] == nil || token.find(c.GroupsClaim) == nil) {
		info, err := c.remote.UserInfo(c.context(ctx), oauth2.StaticTokenSource(response))
		if err == nil {
			err = info.Claims(&userInfo)
		}
		if err != nil {
			return account.Claims{}, err
		}
		if info.Subject != subject {
			return account.Claims{}, fmt.Errorf("%w: UserInfo is about another account", errBadToken)
		}
	}
	return parseClaims(c.Provider, token, userInfo), nil
}
