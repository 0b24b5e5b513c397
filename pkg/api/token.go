package api

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on credentials, which are API tokens and sessions. They require the key itself or a session.
var (
	// CreateToken creates an API token. The secret in the response cannot be retrieved later.
	CreateToken = define[TokenRequest, Token](Route{
		Pattern: "POST /api/tokens", Service: Ingest, Caller: Member, MaxBody: 8 << 10,
	})
	// ListTokens lists a user's unexpired API tokens and sessions, oldest first.
	ListTokens = define[TokenQuery, TokenList](Route{Pattern: "GET /api/tokens", Service: Ingest, Caller: Member})
	// RevokeToken revokes a credential immediately, with the credentials, push devices and agents that it
	// made, and suspends its other delegations. The caller must be its issuer, an owner or an admin.
	// A session needs a recent sign-in to revoke another person's credential, another session or an agent.
	RevokeToken = define[TokenRef, Empty](Route{Pattern: "DELETE /api/tokens/{id}", Service: Ingest, Caller: Member})
	// RevokeTokens is like RevokeToken for all of a user's credentials, except the caller's own session.
	// A session always needs a recent sign-in for it.
	RevokeTokens = define[TokenQuery, Empty](Route{Pattern: "DELETE /api/tokens", Service: Ingest, Caller: Member})
)

// GetCaller returns the key that the request acts for. A program needs it to publish events with a token.
var GetCaller = define[Empty, CallerKey](Route{
	Pattern: "GET /api/me", Service: Gateway, Caller: Member, Scopes: append([]string{ScopeBot}, allScopes...),
})

// CallerKey identifies the user of a request.
type CallerKey struct {
	PubKey nostr.PubKey `json:"pubkey"`
}

// TokenPrefix starts every secret, so that secret scanners can recognize it.
const TokenPrefix = "apiary_"

// Limits of a token.
const (
	DefaultTokenTTL   = 30 * 24 * time.Hour
	MaxTokenDays      = 365
	MaxTokenTTL       = MaxTokenDays * 24 * time.Hour
	MaxTokenChannels  = 64
	MaxTokenNameBytes = 100
)

// ScopeAccount is the only scope of a session. It includes the others, and every route that takes a
// member's signature. An API token cannot have it.
const ScopeAccount = "account"

// Scopes of API tokens. None implies another.
const (
	ScopeMessagesRead  = "messages:read"
	ScopeMessagesWrite = "messages:write"
	ScopeReposRead     = "repos:read"
	ScopeReposWrite    = "repos:write"
	ScopeFilesRead     = "files:read"
	ScopeFilesWrite    = "files:write"
	ScopeAuditRead     = "audit:read"
	ScopeWorkflowsRead = "workflows:read"
	ScopeSCIM          = "scim"
)

var (
	// channelScopes are the scopes whose routes enforce Grant.Channels.
	channelScopes = []string{
		ScopeMessagesRead, ScopeMessagesWrite, ScopeReposRead, ScopeReposWrite, ScopeFilesRead, ScopeFilesWrite,
	}
	allScopes = slices.Concat(channelScopes, []string{ScopeAuditRead, ScopeWorkflowsRead, ScopeSCIM})
)

// Grant is the part of its issuer's permissions that a token may use. A nil Grant stands for a
// request signed with the key itself, and restricts nothing.
type Grant struct {
	Scopes []string `json:"scopes"`
	// Channels limits the token to these channel IDs, unless it is empty.
	Channels []string `json:"channels,omitempty"`
}

// HasScope reports whether g includes scope.
func (g *Grant) HasScope(scope string) bool {
	return g == nil || g.IsSession() || slices.Contains(g.Scopes, scope)
}

// IsSession reports whether g belongs to a session.
func (g *Grant) IsSession() bool { return g != nil && slices.Contains(g.Scopes, ScopeAccount) }

// LimitsChannels reports whether g is limited to specific channels.
func (g *Grant) LimitsChannels() bool { return g != nil && (len(g.Channels) > 0 || g.IsTurn()) }

// HasChannel reports whether g includes a channel. Pass "" for data outside any channel.
func (g *Grant) HasChannel(id string) bool {
	return !g.LimitsChannels() || slices.Contains(g.Channels, id)
}

// TokenRequest describes a token to create.
type TokenRequest struct {
	// Name describes the token's purpose. It need not be unique.
	Name string `json:"name"`
	Grant
	// TTLSeconds is the token's lifetime. Zero selects DefaultTokenTTL, or token_days if that is shorter.
	TTLSeconds int64 `json:"ttl_secs,omitempty"`
}

// Validate returns an error that describes the first invalid field.
func (r *TokenRequest) Validate() error {
	if err := CheckTokenName(r.Name); err != nil {
		return err
	}
	switch {
	case r.TTLSeconds < 0 || r.TTLSeconds > int64(MaxTokenTTL/time.Second):
		return errcode.LifetimeTooLong.Errorf("lifetime must be between 1 second and %d days", MaxTokenTTL/(24*time.Hour))
	case len(r.Scopes) == 0:
		return errcode.ScopesEmpty.Errorf("at least one scope is required")
	case r.Channels != nil && len(r.Channels) == 0:
		return errors.New("channels must not be empty; omit it to allow all channels")
	case len(r.Channels) > MaxTokenChannels:
		return errcode.TooManyItems.Errorf("too many channels (maximum %d)", MaxTokenChannels)
	}
	for _, scope := range r.Scopes {
		if !slices.Contains(allScopes, scope) {
			return fmt.Errorf("unknown scope %q; use one of %s", scope, strings.Join(allScopes, ", "))
		}
		if r.LimitsChannels() && !slices.Contains(channelScopes, scope) {
			return errcode.ScopeNotPerChannel.Errorf(
				"scope %s cannot be limited to channels; create a separate token for it", scope)
		}
	}
	for _, id := range r.Channels {
		if !nostr.ValidChannelID(id) {
			return fmt.Errorf("%q is not a channel ID", id)
		}
	}
	return nil
}

// CheckTokenName returns an error unless name can label a credential.
func CheckTokenName(name string) error {
	if name == "" || len(name) > MaxTokenNameBytes || !utf8.ValidString(name) ||
		strings.ContainsFunc(name, unicode.IsControl) {
		return errcode.NameInvalid.Errorf("name must have 1 to %d bytes and no control characters", MaxTokenNameBytes)
	}
	return nil
}

// Values of Token.Kind.
const (
	SessionCredential   = "session"
	TokenCredential     = "token"
	AssistantCredential = "assistant"
	RunnerCredential    = "runner"
	TurnCredential      = "turn"
)

// Token describes an API token or a session. Times are in Unix seconds.
type Token struct {
	ID string `json:"id"`
	// Secret is the credential. The relay returns it only when it creates the token.
	Secret string       `json:"token,omitempty"`
	Name   string       `json:"name"`
	Issuer nostr.PubKey `json:"issuer"`
	Grant
	CreatedAt int64 `json:"created_at"`
	ExpiresAt int64 `json:"expires_at"`
	// LastUsedAt is accurate to a minute. It is zero if the token was never used. A session counts as used
	// when it opens a socket.
	LastUsedAt int64 `json:"last_used_at,omitempty"`
	// Parent is the ID of the session that created this credential, if any. That session may have
	// expired or been revoked since.
	Parent string `json:"parent,omitempty"`
	// Kind is session, token, assistant, runner or turn. An assistant chooses its own Name, which is not verified.
	Kind string `json:"kind"`
	// Host is where an assistant received its authorization: a website's host, a loopback address, or an app's
	// scheme such as "cursor://".
	Host string `json:"host,omitempty"`
	// Current is true for the session that made the request.
	Current bool `json:"current,omitempty"`
}

// TokenQuery selects a user's tokens.
type TokenQuery struct {
	// Issuer defaults to the caller. Only owners and admins may name another user, and they do not see the
	// tokens' channels.
	Issuer nostr.PubKey `json:"-" query:"issuer"`
}

// TokenRef selects a token.
type TokenRef struct {
	ID string `json:"-" path:"id"`
}

// TokenList lists tokens.
type TokenList struct {
	Tokens []Token `json:"tokens"`
	// RecentSignInRequired is true if the caller's session is too old for RevokeTokens. Sign in again before choosing
	// what to keep, because RevokeTokens then also revokes the session that has been replaced.
	RecentSignInRequired bool `json:"recent_sign_in_required,omitempty"`
}

// TokenSecret returns the secret that r carries as a bearer token, or as a Basic password or user
// name. Tools that were written for GitHub use the user name or the scheme "token".
func TokenSecret(r *http.Request) (secret string, ok bool) {
	scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") && !strings.EqualFold(scheme, "token") {
		var user string
		user, secret, _ = r.BasicAuth()
		if !strings.HasPrefix(secret, TokenPrefix) {
			secret = user
		}
	}
	return secret, strings.HasPrefix(secret, TokenPrefix)
}
