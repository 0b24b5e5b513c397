package oidc

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/mail"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

// Limits on claims. Longer values are ignored.
const (
	maxClaimBytes = 255
	maxURLBytes   = 2048
	maxGroups     = 1000
)

// maxClockLead is how far a provider's clock can be ahead.
const maxClockLead = 5 * time.Minute

// claimSet is the decoded JSON of an ID token or a UserInfo response.
type claimSet map[string]any

// find returns the claim with the given name, or else follows it as a dotted path. The names on the path
// can contain dots themselves, as URLs do.
func (set claimSet) find(name string) any {
	if value, ok := set[name]; ok {
		return value
	}
	for i := range len(name) {
		if nested, ok := set[name[:i]].(map[string]any); ok && name[i] == '.' {
			return claimSet(nested).find(name[i+1:])
		}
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

// lowerASCII leaves other letters alone, because Unicode folds some of them to ASCII. "İnitech.example"
// would become another company's domain.
func lowerASCII(s string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			return r
		}
		return unicode.ToLower(r)
	}, s)
}

// flag reports whether a claim is true. Some providers send a string.
func (set claimSet) flag(name string) bool {
	value, _ := strconv.ParseBool(fmt.Sprint(set[name])) // anything else is false
	return value
}

// authAge returns how long before now the provider authenticated the person, or nil unless auth_time says so. A time
// in the future, such as one in milliseconds, says nothing. Some providers send a string.
func (set claimSet) authAge(now time.Time) *time.Duration {
	seconds, _ := strconv.ParseFloat(fmt.Sprint(set["auth_time"]), 64) // anything else is 0
	if seconds > 0 && seconds <= float64(now.Add(maxClockLead).Unix()) {
		return new(max(now.Sub(time.Unix(int64(seconds), 0)), 0))
	}
	return nil
}

// verifiedEmail returns the address if the provider vouches for it. Entra says so with xms_edov.
func (set claimSet) verifiedEmail() string {
	address := lowerASCII(text(set["email"], maxClaimBytes))
	verified := set.flag("email_verified") || set.flag("xms_edov")
	if !isAddress(address) || !verified {
		return ""
	}
	return address
}

// isAddress accepts a bare email address. It refuses spaces, because whoever compares the address may trim it.
func isAddress(address string) bool {
	parsed, err := mail.ParseAddress(address)
	return err == nil && parsed.Address == address && !strings.ContainsFunc(address, unicode.IsSpace)
}

// identifier returns a string, an integer that JSON holds exactly, or the value of a SCIM-style object
// (RFC 9068). It returns "" for anything else.
func identifier(value any) string {
	const maxExact = 1 << 53
	if object, ok := value.(map[string]any); ok {
		value = object["value"]
	}
	if number, ok := value.(float64); ok && number == math.Trunc(number) && math.Abs(number) < maxExact {
		return strconv.FormatInt(int64(number), 10)
	}
	return text(value, maxClaimBytes)
}

// values returns the distinct, sorted identifiers in a claim. It is one identifier, an array of them, or an
// object that has them as keys, as Zitadel's roles are.
func (set claimSet) values(claim string) (values []string) {
	switch found := set.find(claim).(type) {
	case []any:
		for _, item := range found {
			values = append(values, identifier(item))
		}
	case map[string]any:
		for key, item := range found {
			if item != nil && item != false {
				values = append(values, identifier(key))
			}
		}
	default:
		values = append(values, identifier(found))
	}
	slices.Sort(values)
	return slices.DeleteFunc(slices.Compact(values), func(value string) bool { return value == "" })
}

// limitGroups returns at most maxGroups of a sorted list, and never drops one that gives a role.
func limitGroups(p account.Provider, groups []string) []string {
	named := slices.Concat(p.OwnerGroups, p.AdminGroups, p.MemberGroups, p.GuestGroups)
	for i := len(groups) - 1; i >= 0 && len(groups) > maxGroups; i-- {
		if !slices.Contains(named, groups[i]) {
			groups = slices.Delete(groups, i, i+1)
		}
	}
	return groups
}

// sources holds what a provider has said about an account. Either set can be nil.
type sources struct {
	token, userInfo claimSet
	// failure is the error of the UserInfo request.
	failure error
}

// of returns the set to take a claim from.
func (s sources) of(name string) claimSet {
	if s.token.find(name) != nil {
		return s.token
	}
	return s.userInfo
}

func (s sources) find(name string) any { return s.of(name).find(name) }

// vouched is like of, but hides an address that is not verified. A person can enter any.
func (s sources) vouched(name string) claimSet {
	if name == "email" && s.of(name).verifiedEmail() == "" {
		return nil
	}
	return s.of(name)
}

// unknown says why a claim is absent although the account may have it, or returns nil.
func (s sources) unknown(name string) error {
	elsewhere, _ := s.token["_claim_names"].(map[string]any)
	switch {
	case s.find(name) != nil:
		return nil
	case name != "email" && elsewhere[name] != nil, name == "groups" && s.token.flag("hasgroups"):
		return errOverage
	case s.failure != nil:
		return describedError{s.failure}
	case s.token == nil: // many providers put a claim only in the ID token
		return errNoIDToken
	}
	return nil
}

// name returns the best name among the standard claims (OpenID Connect Core, section 5.1), or "".
func (s sources) name() string {
	value := func(claim string) string { return strings.TrimSpace(text(s.find(claim), maxClaimBytes)) }
	joined := strings.TrimSpace(value("given_name") + " " + value("family_name"))
	return cmp.Or(value("name"), text(joined, maxClaimBytes), value("preferred_username"), value("nickname"))
}

func (s sources) parse(p account.Provider) account.Claims {
	value := func(name string) string { return text(s.find(name), maxClaimBytes) }
	return account.Claims{
		Subject: value("sub"), SessionID: value("sid"), Name: s.name(),
		Picture:       text(s.find("picture"), maxURLBytes),
		ExternalID:    identifier(s.vouched(p.ExternalIDClaim).find(p.ExternalIDClaim)),
		VerifiedEmail: cmp.Or(s.token.verifiedEmail(), s.userInfo.verifiedEmail()),
		Groups:        limitGroups(p, s.vouched(p.GroupsClaim).values(p.GroupsClaim)),
		EmailUnknown:  s.unknown("email"), GroupsUnknown: s.unknown(p.GroupsClaim),
	}
}

// verify returns the claims of the ID token in a token response, or nil if there is none.
func (c *client) verify(ctx context.Context, response *oauth2.Token) (set claimSet, err error) {
	raw, _ := response.Extra("id_token").(string)
	if raw == "" {
		return nil, nil
	}
	token, err := c.verifier.Verify(ctx, raw)
	if err == nil {
		err = token.Claims(&set)
	}
	if err != nil {
		return nil, c.explainToken(raw, err)
	}
	switch party, named := set["azp"]; {
	case named && party != c.ClientID:
		return nil, fmt.Errorf("%w: it was issued to another client", errBadToken)
	case text(set["sub"], maxClaimBytes) == "":
		return nil, fmt.Errorf("%w: it has no subject", errBadToken)
	}
	return set, nil
}

// claims returns what the provider says about subject. The ID token can be nil.
func (c *client) claims(
	ctx context.Context, response *oauth2.Token, token claimSet, subject string,
) (account.Claims, error) {
	found, err := c.gather(ctx, response, token, subject)
	return found.parse(c.Provider), err
}

// gather asks the UserInfo endpoint if the ID token omits the address or the groups. A failure there only
// leaves them unknown, because the settings may need neither, and AD FS refuses every such request.
func (c *client) gather(ctx context.Context, response *oauth2.Token, token claimSet, subject string) (sources, error) {
	if token != nil && token["sub"] != subject {
		return sources{}, fmt.Errorf("%w: it is about another account", errBadToken)
	}
	found := sources{token: token}
	if c.remote.UserInfoEndpoint() == "" || token["email"] != nil && token.find(c.GroupsClaim) != nil {
		return found, nil
	}
	switch info, err := c.remote.UserInfo(c.context(ctx), oauth2.StaticTokenSource(response)); {
	case err != nil:
		found.failure = withStatus(err)
	case info.Subject != subject:
		return sources{}, fmt.Errorf("%w: UserInfo is about another account", errBadToken)
	default:
		found.failure = info.Claims(&found.userInfo)
	}
	return found, nil
}
