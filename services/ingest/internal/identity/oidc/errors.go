package oidc

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
)

// Errors that wrap one of these have a text that is safe to show.
var (
	errInsecure  = errors.New("a provider's URLs must use https")
	errAlgorithm = errors.New("give the client an asymmetric signing key, such as RS256, at the provider")
	errBadToken  = errors.New("the provider's ID token is not valid")
	errNoKeys    = errors.New("the provider's signing keys cannot be fetched from its jwks_uri")
	errNoIDToken = errors.New("the provider sent no ID token, and UserInfo lacks the claim; add the groups to UserInfo")
	errOverage   = errors.New("the provider left out your groups, because there are too many; " +
		"its administrator must send only the groups that are assigned to this application")
)

// userInfoError is the HTTP status of a failed UserInfo request.
type userInfoError int

func (e userInfoError) Error() string {
	return fmt.Sprintf("the UserInfo endpoint returned status %d", int(e))
}

// withStatus recovers the status with which package oidc begins the text of a UserInfo error.
func withStatus(err error) error {
	prefix, _, _ := strings.Cut(err.Error(), " ")
	if status, parseErr := strconv.Atoi(prefix); parseErr == nil {
		return userInfoError(status)
	}
	return err
}

// describedError has the text that describe gives its cause.
type describedError struct{ cause error }

func (e describedError) Error() string { return describe(e.cause) }
func (e describedError) Unwrap() error { return e.cause }

// errorCode matches the error codes of RFC 6749 and its extensions.
var errorCode = regexp.MustCompile(`^[a-z_]{1,32}$`)

// describe explains a failed request to a provider. It never quotes a response, which could repeat a
// secret or come from an internal server.
func describe(err error) string {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return strings.TrimSpace(fmt.Sprintf("the token endpoint returned status %d %s",
			e.Response.StatusCode, errorCode.FindString(e.ErrorCode)))
	}
	_, userInfo := errors.AsType[userInfoError](err)
	_, mismatch := errors.AsType[*oidc.IssuerMismatchError](err)
	_, unreachable := errors.AsType[*url.Error](err)
	safe := slices.ContainsFunc([]error{errInsecure, errAlgorithm, errBadToken, errNoKeys, errNoIDToken, errOverage},
		func(target error) bool { return errors.Is(err, target) })
	switch {
	case errors.Is(err, safehttp.ErrBlocked):
		return "the provider is at an internal address; the operator must list it in --ingest.sign-in-allow"
	case safe, userInfo:
		return err.Error()
	case mismatch:
		return "the provider's discovery document names another issuer; check the path and the trailing slash"
	case unreachable:
		return "the provider cannot be reached: " + safehttp.Describe(err)
	}
	return "the provider sent an unexpected response"
}

// explainToken says why the verifier has rejected an ID token. The verifier's own error can quote the
// response of any server that the discovery document names.
func (c *client) explainToken(raw string, cause error) error {
	var header struct{ Alg string }
	var payload claimSet
	parts := strings.Split(raw, ".")
	decode := func(part string, into any) bool {
		data, err := base64.RawURLEncoding.DecodeString(part)
		return err == nil && json.Unmarshal(data, into) == nil
	}
	_, expired := errors.AsType[*oidc.TokenExpiredError](cause)
	var reason string
	switch {
	case len(parts) != 3 || !decode(parts[0], &header) || !decode(parts[1], &payload):
		reason = "it is not a signed JWT; turn off encryption at the provider"
	case !slices.Contains(c.algorithms, header.Alg):
		reason = fmt.Sprintf("its algorithm is %.16q instead of %s", header.Alg, strings.Join(c.algorithms, " or "))
	case payload["iss"] != c.Issuer:
		reason = fmt.Sprintf("its issuer is %q", text(payload["iss"], maxClaimBytes))
	case !slices.Contains(payload.values("aud"), c.ClientID):
		reason = "its audience does not include the client ID"
	case expired:
		reason = "it has expired; check the clocks"
	case strings.Contains(cause.Error(), "fetching keys"):
		return errNoKeys
	case strings.Contains(cause.Error(), "not before"):
		reason = "it is dated in the future; check the clocks"
	case strings.Contains(cause.Error(), "signature"):
		reason = "its signature matches none of the provider's keys"
	default:
		reason = "a standard claim is malformed"
	}
	return fmt.Errorf("%w: %s", errBadToken, reason)
}

var (
	// refusals are the error codes with which a provider rejects a person. Dex sends invalid_request for a
	// token that was revoked or has expired.
	refusals = []string{"invalid_grant", "invalid_request", "access_denied", "interaction_required", "login_required"}
	// outageCodes and outageStatuses are about the provider or the client, and not about a person.
	outageCodes    = []string{"invalid_client", "unauthorized_client", "temporarily_unavailable"}
	outageStatuses = []int{
		http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout,
	}
)

// classify returns the outcome of a renewal for which a request to the provider has failed. An answer that
// is neither a refusal nor an outage is unclear, and the renewals of other people decide.
func classify(err error) string {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		switch status := e.Response.StatusCode; {
		case slices.Contains(outageStatuses, status), slices.Contains(outageCodes, e.ErrorCode):
			return outcomeFailed
		case status < http.StatusInternalServerError && slices.Contains(refusals, e.ErrorCode):
			return outcomeRefused
		}
	}
	status, _ := errors.AsType[userInfoError](err)
	_, unreachable := errors.AsType[*url.Error](err)
	if unreachable || slices.Contains(outageStatuses, int(status)) || errors.Is(err, errNoKeys) ||
		errors.Is(err, context.DeadlineExceeded) {
		return outcomeFailed
	}
	return outcomeUnclear
}
