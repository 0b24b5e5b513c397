package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// Errors specific to NIP-98.
var (
	ErrHeader  = errors.New("authorization header must have the form 'Nostr <base64 event>'")
	ErrURL     = errors.New("authentication event must have exactly one u tag, with the URL of this request")
	ErrMethod  = errors.New("authentication event must have exactly one method tag, with the method of this request")
	ErrPayload = errors.New("the payload tag must be the SHA-256 of the body")
)

const (
	// HTTPWindow is the maximum clock skew for a NIP-98 event. The NIP suggests one minute, and Buzz's
	// clients expect two.
	HTTPWindow = 2 * time.Minute
	// maxHTTPHeader is the maximum size of an authentication header, in bytes.
	maxHTTPHeader = 16 << 10
)

// CheckHTTPAuth validates a NIP-98 Authorization header and returns its event. The event must be
// correctly signed, be dated within HTTPWindow of now, and have exactly one u tag and one method
// tag that match the request. The method is case-insensitive.
//
// target is the raw path and query (http.Request.RequestURI). It must match exactly, except that an
// empty path equals "/". hosts lists the allowed hosts,
// as for CheckAuthEvent. Both http and https are accepted because a proxy may terminate TLS.
//
// bodyHash is the SHA-256 of the body, or nil if there is no body. The payload tag is optional but
// must match bodyHash if present. Use SignsBody to require it.
func CheckHTTPAuth(
	header, method, target string, bodyHash []byte, hosts []string, now time.Time,
) (*nostr.Event, error) {
	ev, err := CheckHTTPToken(header, method, target, hosts, now)
	if err != nil {
		return nil, err
	}
	if err := CheckPayload(ev, bodyHash); err != nil {
		return nil, err
	}
	return ev, nil
}

// CheckPayload returns ErrPayload if ev has a payload tag that differs from bodyHash.
func CheckPayload(ev *nostr.Event, bodyHash []byte) error {
	if !matchesPayload(ev, bodyHash) {
		return ErrPayload
	}
	return nil
}

// CheckHTTPToken is CheckHTTPAuth without CheckPayload, for use before the body has been read.
func CheckHTTPToken(header, method, target string, hosts []string, now time.Time) (*nostr.Event, error) {
	ev, err := parseHeader(header)
	if err != nil {
		return nil, err
	}
	if ev.Kind != nostr.KindHTTPAuth {
		return nil, ErrKind
	}
	if !within(ev.CreatedAt, now, HTTPWindow) {
		return nil, ErrTime
	}
	if u, ok := singleTag(ev, "u"); !ok || !matchesRequest(u, target, hosts) {
		return nil, ErrURL
	}
	if m, ok := singleTag(ev, "method"); !ok || !strings.EqualFold(m, method) {
		return nil, ErrMethod
	}
	if err := ev.Verify(); err != nil {
		return nil, err
	}
	return ev, nil
}

// SignsBody reports whether ev, as returned by CheckHTTPAuth, covers the request body.
func SignsBody(ev *nostr.Event) bool { return ev.Tags.Count("payload") == 1 }

// parseHeader parses "Nostr <base64>". The scheme is case-insensitive (RFC 9110) and padding is
// optional.
func parseHeader(header string) (*nostr.Event, error) {
	scheme, encoded, ok := strings.Cut(header, " ")
	if !ok || len(header) > maxHTTPHeader || !strings.EqualFold(scheme, "Nostr") {
		return nil, ErrHeader
	}
	encoded = strings.TrimRight(strings.Trim(encoded, " "), "=")
	raw, err := base64.RawStdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, ErrHeader
	}
	return wire.DecodeEvent(raw, wire.DefaultLimits())
}

func matchesRequest(u, target string, hosts []string) bool {
	signed, ok := parseURL(u, "http", "https")
	if !ok || !matchesHost(signed.Host, hosts) {
		return false
	}
	if !strings.HasPrefix(target, "/") {
		// The target is an absolute URL. Ignore its host, which the client controls.
		t, err := url.Parse(target)
		if err != nil {
			return false
		}
		target = t.RequestURI()
	}
	return signed.RequestURI() == target
}

func matchesPayload(ev *nostr.Event, bodyHash []byte) bool {
	if ev.Tags.Count("payload") == 0 {
		return true
	}
	payload, ok := singleTag(ev, "payload")
	if bodyHash == nil {
		empty := sha256.Sum256(nil)
		bodyHash = empty[:]
	}
	return ok && strings.EqualFold(payload, hex.EncodeToString(bodyHash))
}
