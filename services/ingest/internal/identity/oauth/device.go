package oauth

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// userCodeLength is in Base32 characters, so a code has 40 bits. A device code starts with its user code.
	userCodeLength = 8
	// pollSeconds is how long a device waits between requests for its token.
	pollSeconds = 1

	deviceGrant = "urn:ietf:params:oauth:grant-type:device_code"
)

type loginArgs struct {
	Community           tenant.ID
	Code, Name, Network string
	Hash                []byte
	Recipient           nostr.PubKey
	TTL                 time.Duration
}

type approveArgs struct {
	Community          tenant.ID
	Code, Session, Key string
	Approver           nostr.PubKey
}

type deviceArgs struct {
	Community tenant.ID
	Code      string
	Hash      []byte
}

type redeemLoginArgs struct {
	deviceArgs
	TTL time.Duration
}

type approvedRow struct {
	credential.Session
	SealedKey string
}

const (
	isPending = `expires_at > now() AND approver IS NULL`
	ofDevice  = `community_id = @community AND user_code = @code AND device_hash = @hash AND expires_at > now()`
)

var (
	sqlInsertLogin = stmt.Exec[loginArgs](`
INSERT INTO ingest.device_logins (community_id, user_code, device_hash, name, network, recipient, expires_at)
VALUES (@community, @code, @hash, @name, @network, @recipient, now() + @ttl::interval)`)

	sqlGetLogin = stmt.Query2[tenant.ID, string, api.Login](`
SELECT name, network, recipient FROM ingest.device_logins WHERE community_id = $1 AND user_code = $2 AND ` + isPending)

	sqlDenyLogin = stmt.Exec2[tenant.ID, string](`
DELETE FROM ingest.device_logins WHERE community_id = $1 AND user_code = $2 AND ` + isPending)

	sqlApproveLogin = stmt.Exec[approveArgs](`
UPDATE ingest.device_logins SET approver = @approver, parent = @session, sealed_key = @key
WHERE community_id = @community AND user_code = @code AND ` + isPending)

	sqlIsApproved = stmt.Query[deviceArgs, bool](`SELECT approver IS NOT NULL FROM ingest.device_logins WHERE ` + ofDevice)

	// An approval's signature counts from the start of the login, so that a device gains nothing by waiting.
	sqlRedeemLogin = stmt.Query[redeemLoginArgs, approvedRow](`
DELETE FROM ingest.device_logins WHERE ` + ofDevice + `
RETURNING name, approver AS issuer, parent, sealed_key, true AS approved,
    now() - (expires_at - @ttl::interval) AS sign_in_age`)

	sqlPruneLogins = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.device_logins WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.device_logins
    WHERE public.by_deadline(expires_at) AND expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`,
		stmt.Uses("device_logins_expiry"), stmt.CrossesCommunities("device_logins"))
)

var (
	errNoLogin      = fault.New(fault.NotFound, "this code is wrong or has expired; run apiary login again")
	errNestedDevice = fault.New(fault.Restricted, "only a browser in which you signed in can approve a device")
)

var (
	errPending    = &oauthError{"authorization_pending", "the login has not been approved yet"}
	errDeviceCode = &oauthError{"access_denied", "the login was denied or has expired"}
	errGrantType  = &oauthError{"unsupported_grant_type", "grant_type must name a code, refresh or device grant"}
)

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
	_, hash := credential.Digest(out.DeviceCode)
	return out, s.DB.Precheck(ctx, c.Community, nostr.PubKey{}, func(r txn.Reader) error {
		_, err := sqlInsertLogin(loginArgs{
			Community: r.Community, Code: code, Hash: hash, Name: name, Network: c.Network().String(),
			Recipient: recipient, TTL: api.LoginTTL,
		}).Exec(ctx, r.Conn)
		return err
	})
}

func (s *Server) getLogin(ctx context.Context, c httpapi.Caller, in api.LoginRef) (out api.Login, err error) {
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		return sqlGetLogin(r.Community, userCode(in.Code)).Scan(ctx, r.Conn, &out)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return out, errNoLogin
	}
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
			session, err := credential.Usable(ctx, r, c.Session)
			if err != nil {
				return err
			}
			if session.Parent != "" {
				return errNestedDevice
			}
		}
		return decideLogin(ctx, r, sqlApproveLogin(approveArgs{
			Community: r.Community, Code: userCode(in.Code), Approver: c.PubKey, Session: c.Session, Key: in.Key,
		}))
	})
}

func (s *Server) denyLogin(ctx context.Context, c httpapi.Caller, in api.LoginRef) (api.Empty, error) {
	return api.Empty{}, s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		return decideLogin(ctx, r, sqlDenyLogin(r.Community, userCode(in.Code)))
	})
}

func decideLogin(ctx context.Context, r txn.Reader, decision stmt.Command) error {
	tag, err := decision.Exec(ctx, r.Conn)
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
	_, hash := credential.Digest(form.Get("device_code"))
	device := deviceArgs{Community: c.Community, Code: userCode(prefix), Hash: hash}
	// Anyone can poll, so that must not take the community lock.
	var approved bool
	err = s.DB.Precheck(ctx, c.Community, nostr.PubKey{}, func(r txn.Reader) error {
		return sqlIsApproved(device).Scan(ctx, r.Conn, &approved)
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
	if errors.Is(err, pgx.ErrNoRows) || errors.Is(err, credential.ErrEnded) {
		return out, errDeviceCode
	}
	return out, err
}

// redeem replaces an approved login with a session.
func redeem(ctx context.Context, tx *txn.Tx, device deviceArgs) (out api.OAuthGrant, err error) {
	approved, err := sqlRedeemLogin(redeemLoginArgs{deviceArgs: device, TTL: api.LoginTTL}).One(ctx, tx.Conn)
	if err != nil {
		return out, err
	}
	session := approved.Session
	if session.Parent != "" {
		if _, err := credential.Usable(ctx, tx.Reader, session.Parent); err != nil {
			return out, err
		}
	}
	out.Key = approved.SealedKey
	tx.Actor = session.Issuer
	token, err := credential.StartSession(ctx, tx, session)
	out.AccessToken = token.Secret
	out.TokenType = "Bearer"
	out.ExpiresIn = token.ExpiresAt - tx.Now
	out.PubKey = session.Issuer
	return out, err
}

// PruneLogins deletes up to limit device logins that expired before the given time and returns their number.
func (s *Server) PruneLogins(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.DB.Prune(ctx, "prune device logins", sqlPruneLogins(before, limit))
}
