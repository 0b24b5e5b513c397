package api

import (
	"errors"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on sessions. A session is a credential with [ScopeAccount], which one device sends in place
// of signatures. Company sign-in returns one. ListTokens lists them, and RevokeToken revokes them.
var (
	// StartSession exchanges one signature for a session. A session cannot start another.
	StartSession = define[SessionRequest, Token](Route{
		Pattern: "POST /api/session", Service: Ingest, Caller: Member, MaxBody: 1 << 10,
	})
	// EndSession signs the calling session out. Unlike RevokeToken, it keeps the API tokens, agents
	// and sessions that this session created.
	EndSession = define[Empty, Empty](Route{Pattern: "DELETE /api/session", Service: Ingest, Caller: AnyKey})
)

// Operations with the key that the relay holds for the caller. They require a session.
var (
	// AttestAgent signs an attestation (NIP-OA). Revoking the session revokes the agent.
	AttestAgent = define[AttestRequest, Attested](Route{
		Pattern: "POST /api/key/attest", Service: Ingest, Caller: Member, MaxBody: 4 << 10,
	})
	// EncryptForSelf encrypts text from the caller to the caller (NIP-44).
	EncryptForSelf = define[Text, Text](Route{
		Pattern: "POST /api/key/encrypt", Service: Ingest, Caller: Member, MaxBody: 128 << 10, ReadOnly: true,
	})
	// DecryptForSelf is the inverse of EncryptForSelf.
	DecryptForSelf = define[Text, Text](Route{
		Pattern: "POST /api/key/decrypt", Service: Ingest, Caller: Member, MaxBody: 128 << 10, ReadOnly: true,
	})
	// ExportKey returns the secret key, for use in another Nostr client. It requires the setting key_export,
	// and a session from a company sign-in in the last ten minutes. It is audited.
	ExportKey = define[KeyRequest, Text](Route{
		Pattern: "POST /api/key/export", Service: Ingest, Caller: Member, MaxBody: 1 << 10,
	})
)

// Operations that sign a device in from a browser elsewhere (RFC 8628). The device calls AuthorizeDevice
// and shows the user code. The person types that code on the relay's page, which calls GetLogin and
// ApproveLogin. Meanwhile the device polls OAuthToken.
var (
	// AuthorizeDevice starts a login. The form has the device's label in "name", and a one-time public key
	// in "recipient".
	AuthorizeDevice = defineRaw[Stream, DeviceAuthorization](Route{
		Pattern: "POST /oauth/device", Service: Ingest, Caller: Anyone, MaxBody: 1 << 10, RateLimit: SignInAttempts,
		Consumes: "application/x-www-form-urlencoded",
	})
	// OAuthToken redeems a device code, an authorization code or a refresh token.
	// Its errors have the form of RFC 6749.
	OAuthToken = defineRaw[Stream, OAuthGrant](Route{
		Pattern: "POST /oauth/token", Service: Ingest, Caller: Anyone, MaxBody: MaxOAuthBody,
		Consumes: "application/x-www-form-urlencoded",
	})
	// GetLogin describes a login that waits for approval.
	GetLogin = define[LoginRef, Login](Route{
		Pattern: "GET /api/logins/{code}", Service: Ingest, Caller: Member, RateLimit: SignInAttempts,
	})
	// ApproveLogin lets the device act as the caller. The device's session expires no later than the
	// caller's session, has the caller's time of sign-in, and cannot approve other logins. It never exports a key
	// or deletes an account.
	ApproveLogin = define[LoginApproval, Empty](Route{
		Pattern: "PUT /api/logins/{code}", Service: Ingest, Caller: Member, MaxBody: 1 << 10, RateLimit: SignInAttempts,
	})
	// DenyLogin rejects a login that waits for approval.
	DenyLogin = define[LoginRef, Empty](Route{
		Pattern: "DELETE /api/logins/{code}", Service: Ingest, Caller: Member, RateLimit: SignInAttempts,
	})
)

// Limits of sessions.
const (
	// MaxSessionDays is the maximum of the setting session_days.
	MaxSessionDays = 365
	// LoginTTL is how long a person has to approve a device.
	LoginTTL = 10 * time.Minute
)

// CredentialTag names the tag with which a session authenticates a socket. The NIP-42 event then has the
// session's secret in this tag, and needs no signature.
const CredentialTag = "credential"

// SessionRequest describes a session to start.
type SessionRequest struct {
	// Name identifies the device in the list of sessions.
	Name string `json:"name"`
}

// Validate returns an error if the name is invalid.
func (r *SessionRequest) Validate() error { return CheckTokenName(r.Name) }

// AttestRequest describes an attestation to sign.
type AttestRequest struct {
	Agent nostr.PubKey `json:"agent"`
	// Conditions uses the syntax of NIP-OA.
	Conditions string `json:"conditions,omitempty"`
}

// Validate returns an error if the agent is missing.
func (r *AttestRequest) Validate() error {
	if r.Agent.IsZero() {
		return errors.New("agent is required")
	}
	return nil
}

// Attested holds the tag with which an agent authenticates.
type Attested struct {
	Tag []string `json:"tag"`
}

// Text is a plaintext or a NIP-44 payload.
type Text struct {
	Text string `json:"text"`
}

// KeyRequest asks for the caller's secret key.
type KeyRequest struct {
	// Recipient is a one-time key. The response has the hex secret key, encrypted with the exported
	// key as the sender and this key as the recipient.
	Recipient nostr.PubKey `json:"recipient"`
}

// DeviceAuthorization is the response of RFC 8628, section 3.2. It has no link that includes the user
// code, because anyone could send such a link to a victim.
type DeviceAuthorization struct {
	DeviceCode      string `json:"device_code"`
	UserCode        string `json:"user_code"`
	VerificationURI string `json:"verification_uri"`
	// ExpiresIn and Interval are in seconds.
	ExpiresIn int64 `json:"expires_in"`
	Interval  int64 `json:"interval"`
}

// OAuthGrant is the response of RFC 6749, section 5.1.
type OAuthGrant struct {
	AccessToken string `json:"access_token"`
	TokenType   string `json:"token_type"`
	// ExpiresIn is in seconds.
	ExpiresIn int64 `json:"expires_in"`
	// RefreshToken and Scope, which is separated by spaces, are set for an assistant.
	RefreshToken string `json:"refresh_token,omitempty"`
	Scope        string `json:"scope,omitempty"`
	// PubKey is the key that the token acts for.
	PubKey nostr.PubKey `json:"pubkey"`
	// Key is LoginApproval.Key.
	Key string `json:"key,omitempty"`
}

// LoginRef selects a login by its user code. Case and punctuation are ignored.
type LoginRef struct {
	Code string `json:"-" path:"code"`
}

// Login describes a device that asks to be signed in.
type Login struct {
	// Name is the device's own claim.
	Name string `json:"name"`
	// Network is the device's IPv4 address or IPv6 prefix. SameNetwork is true if the caller is in
	// that network too.
	Network     string `json:"network"`
	SameNetwork bool   `json:"same_network"`
	// Recipient is the device's one-time key.
	Recipient nostr.PubKey `json:"recipient"`
}

// LoginApproval approves the login with a user code.
type LoginApproval struct {
	Code string `json:"-" path:"code"`
	// Key is the caller's hex secret key, encrypted from the caller to Login.Recipient (NIP-44). Only a browser
	// that holds the key sends it, because the relay cannot sign for that person.
	Key string `json:"key,omitempty"`
}
