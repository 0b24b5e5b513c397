package credential

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// userCodeLength is in Base32 characters, so a code has 40 bits. A device code starts with its user code.
	userCodeLength = 8
	// pollSeconds is how long a device waits between requests for its token.
	pollSeconds = 1

	deviceGrant = "urn:ietf:params:oauth:grant-type:device_code"
)

const (
	sqlInsertLogin = `
INSERT INTO ingest.device_logins (community_id, user_code, device_hash, name, network, recipient, expires_at)
VALUES ($1, $2, $3, $4, $5, $6, now() + $7::interval)`

	// Index: device_logins_pkey.
	isPending = `community_id = $1 AND user_code = $2 AND expires_at > now() AND approver IS NULL`

	sqlGetLogin     = `SELECT name, network, recipient FROM ingest.device_logins WHERE ` + isPending
	sqlDenyLogin    = `DELETE FROM ingest.device_logins WHERE ` + isPending
	sqlApproveLogin = `UPDATE ingest.device_logins SET approver = $3, parent = $4, sealed_key = $5 WHERE ` + isPending

	// Index: device_logins_pkey.
	ofDevice = `community_id = $1 AND user_code = $2 AND device_hash = $3 AND expires_at > now()`

	sqlIsApproved  = `SELECT approver IS NOT NULL FROM ingest.device_logins WHERE ` + ofDevice
	sqlRedeemLogin = `DELETE FROM ingest.device_logins WHERE ` + ofDevice + ` RETURNING name, approver, parent, sealed_key`
)

var sqlPruneLogins = stmt.Exec2[time.Time, int](`
DELETE FROM ingest.device_logins l
USING (
    SELECT community_id, user_code FROM ingest.device_logins
    WHERE expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED) AS q
WHERE l.community_id = q.community_id AND l.user_code = q.user_code`)

var (
	errNoLogin      = fault.New(fault.NotFound, "this code is wrong or has expired; run apiary login again")
	errNestedDevice = fault.New(fault.Restricted, "only a browser in which you signed in can approve a device")
)

// oauthError is an error response of RFC 6749, section 5.2.
type oauthError struct {
	Code        string `json:"error"`
	Description string `json:"error_description"`
}

func (e *oauthError) Error() string { return e.Description }

var (
	errPending    = &oauthError{"authorization_pending", "the login has not been approved yet"}
	errDeviceCode = &oauthError{"access_denied", "the login was denied or has expired"}
	errGrantType  = &oauthError{"unsupported_grant_type", "grant_type must name a code, refresh or device grant"}
)

// oauthEndpoint adapts a handler that takes a form.
func oauthEndpoint[Out any](m *httpapi.Mux, handle httpapi.Handler[url.Values, Out]) httpapi.RawHandler {
	return func(w http.ResponseWriter, r *http.Request) error {
		r.Body = http.MaxBytesReader(w, r.Body, api.MaxOAuthBody)
		if r.ParseForm() != nil {
			return fault.New(fault.Invalid, "the body is not a valid form")
		}
		// Some public clients send their ID as if they had a password (RFC 6749, section 2.3.1).
		if id, _, ok := r.BasicAuth(); ok && r.PostForm.Get("client_id") == "" {
			r.PostForm.Set("client_id", id)
		}
		var out Out
		err := m.Limit(r.Context(), func(ctx context.Context) (err error) {
			out, err = handle(ctx, httpapi.CallerFrom(ctx), r.PostForm)
			return err
		})
		if e, ok := errors.AsType[*oauthError](err); ok {
			httpapi.WriteJSON(w, http.StatusBadRequest, e)
			return nil
		}
		if err == nil {
			httpapi.WriteJSON(w, http.StatusOK, out)
		}
		return err
	}
}

// userCode undoes the changes that people make when they type a code. Base32 has no 0, 1 or 8.
func userCode(typed string) string {
	return strings.Map(func(r rune) rune {
		if i := strings.IndexRune("018", r); i >= 0 {
			return rune("OIB"[i])
		}
		if r >= 'A' && r <= 'Z' || r >= '2' && r <= '7' {
			return r
		}
		return -1
	}, strings.ToUpper(typed))
}

func (s *Server) authorizeDevice(
	ctx context.Context, c httpapi.Caller, form url.Values,
) (out api.DeviceAuthorization, err error) {
	name := form.Get("name")
	if err := api.CheckTokenName(name); err != nil {
		return out, &oauthError{"invalid_request", err.Error()}
	}
	recipient, err := nostr.ParsePubKey(form.Get("recipient"))
	if err != nil {
		return out, &oauthError{"invalid_request", "recipient must be a public key in hex"}
	}
	code := rand.Text()[:userCodeLength]
	out = api.DeviceAuthorization{
		DeviceCode: code + "." + rand.Text(), UserCode: code[:userCodeLength/2] + "-" + code[userCodeLength/2:],
		VerificationURI: c.BaseURL() + "/#/device", ExpiresIn: int64(api.LoginTTL.Seconds()), Interval: pollSeconds,
	}
	_, hash := digest(out.DeviceCode)
	return out, s.DB.Precheck(ctx, c.Community, nostr.PubKey{}, func(r txn.Reader) error {
		_, err := r.Conn.Exec(ctx, sqlInsertLogin,
			r.Community, code, hash, name, c.Network().String(), recipient[:], api.LoginTTL)
		return err
	})
}

func (s *Server) getLogin(ctx context.Context, c httpapi.Caller, in api.LoginRef) (out api.Login, err error) {
	var recipient []byte
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		return r.Conn.QueryRow(ctx, sqlGetLogin, r.Community, userCode(in.Code)).Scan(&out.Name, &out.Network, &recipient)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return out, errNoLogin
	}
	copy(out.Recipient[:], recipient)
	out.SameNetwork = out.Network == c.Network().String()
	out.Network = strings.TrimSuffix(out.Network, "/32")
	return out, err
}

func (s *Server) approveLogin(ctx context.Context, c httpapi.Caller, in api.LoginApproval) (api.Empty, error) {
	if strings.ContainsRune(in.Key, 0) {
		return api.Empty{}, fault.New(fault.Invalid, "key must be a NIP-44 payload")
	}
	return api.Empty{}, s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		if c.Session != "" {
			session, err := usable(ctx, r, c.Session)
			if err != nil {
				return err
			}
			if session.Parent != "" {
				return errNestedDevice
			}
		}
		return decideLogin(ctx, r, sqlApproveLogin, r.Community, userCode(in.Code), c.PubKey[:], c.Session, in.Key)
	})
}

func (s *Server) denyLogin(ctx context.Context, c httpapi.Caller, in api.LoginRef) (api.Empty, error) {
	return api.Empty{}, s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		return decideLogin(ctx, r, sqlDenyLogin, r.Community, userCode(in.Code))
	})
}

func decideLogin(ctx context.Context, r txn.Reader, statement string, args ...any) error {
	tag, err := r.Conn.Exec(ctx, statement, args...)
	if err != nil {
		return fmt.Errorf("decide login: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return errNoLogin
	}
	return nil
}

func (s *Server) redeemDeviceCode(
	ctx context.Context, c httpapi.Caller, form url.Values,
) (out api.OAuthGrant, err error) {
	prefix, _, _ := strings.Cut(form.Get("device_code"), ".")
	_, hash := digest(form.Get("device_code"))
	device := []any{int64(c.Community), userCode(prefix), hash}
	// Anyone can poll, so that must not take the community lock.
	var approved bool
	err = s.DB.Precheck(ctx, c.Community, nostr.PubKey{}, func(r txn.Reader) error {
		return r.Conn.QueryRow(ctx, sqlIsApproved, device...).Scan(&approved)
	})
	if err == nil && !approved {
		return out, errPending
	}
	if err == nil {
		_, err = s.DB.ModifyActive(ctx, c.Community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
			out, err = redeem(ctx, tx, device)
			return err
		})
	}
	if errors.Is(err, pgx.ErrNoRows) || errors.Is(err, errEnded) {
		return out, errDeviceCode
	}
	return out, err
}

// redeem replaces an approved login with a session. device holds the parameters of ofDevice.
func redeem(ctx context.Context, tx *txn.Tx, device []any) (out api.OAuthGrant, err error) {
	var session Session
	var approver []byte
	err = tx.Conn.QueryRow(ctx, sqlRedeemLogin, device...).Scan(&session.Name, &approver, &session.Parent, &out.Key)
	if err != nil {
		return out, err
	}
	if session.Parent != "" {
		if _, err := usable(ctx, tx.Reader, session.Parent); err != nil {
			return out, err
		}
	}
	session.Issuer = nostr.PubKey(approver)
	tx.Actor = session.Issuer
	token, err := StartSession(ctx, tx, session)
	out.AccessToken = token.Secret
	out.TokenType = "Bearer"
	out.ExpiresIn = token.ExpiresAt - tx.Now
	out.PubKey = session.Issuer
	return out, err
}

// PruneLogins deletes up to limit device logins that expired before the given time and returns their number.
func (s *Server) PruneLogins(ctx context.Context, before time.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune device logins", sqlPruneLogins(before, limit))
}
