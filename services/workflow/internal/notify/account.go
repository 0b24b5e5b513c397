package notify

import (
	"context"
	"crypto/ecdh"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/SherClockHolmes/webpush-go"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/postgres"
)

// activeFor is how long a report of activity lasts. Apps repeat it every minute.
const activeFor = 90 * time.Second

const (
	// hidesText is the setting of community $1.
	hidesText = `(SELECT hide_notification_text FROM workflow.communities WHERE id = $1)`

	// onlyProviderAddresses is the setting of community $1.
	onlyProviderAddresses = `(SELECT provider_email FROM workflow.communities WHERE id = $1)`

	// providerAddress is the address that the sign-in provider has verified for user $2, or empty.
	providerAddress = `coalesce((SELECT address FROM workflow.provider_addresses
    WHERE community_id = $1 AND pubkey = $2), '')`

	// mayMail is true if the community allows email to a, the row of user $2 in workflow.email_addresses.
	mayMail = `(NOT ` + onlyProviderAddresses + ` OR a.address = ` + providerAddress + `)`

	sqlAccount = `
SELECT c.public_key, ` + hidesText + `,
    coalesce(s.preferences, '{}'), coalesce(a.address, ''), a.subscribed IS TRUE,
    coalesce((SELECT address FROM workflow.email_codes WHERE ` + wherePending + ` LIMIT 1), ''),
    ` + providerAddress + `,
    (SELECT coalesce(json_agg(json_build_object('id', id, 'name', name, 'failing', failures > 0,
        'created_at', floor(extract(epoch FROM created_at))) ORDER BY created_at), '[]')
    FROM workflow.devices d WHERE community_id = $1 AND pubkey = $2 AND ` + isSignedIn + `)
FROM workflow.notification_settings c
LEFT JOIN workflow.subscribers s ON s.community_id = $1 AND s.pubkey = $2
LEFT JOIN workflow.email_addresses a ON a.community_id = $1 AND a.pubkey = $2 AND ` + mayMail + `
WHERE c.community_id = $1`

	sqlCreateSettings = `
INSERT INTO workflow.notification_settings (community_id, public_key, private_key) VALUES ($1, $2, $3)
ON CONFLICT DO NOTHING`

	sqlLockSubscriber = `
INSERT INTO workflow.subscribers (community_id, pubkey, base_url) VALUES ($1, $2, $3)
ON CONFLICT (community_id, pubkey) DO UPDATE SET base_url = excluded.base_url`

	sqlPreferences = `SELECT preferences FROM workflow.subscribers WHERE community_id = $1 AND pubkey = $2`

	sqlSavePreferences = `
UPDATE workflow.subscribers SET preferences = $3, keywords = coalesce($4::text[], '{}'), watched = $5, terms = $6
WHERE community_id = $1 AND pubkey = $2`

	// Device d was registered with a signature, or by a session that has not ended.
	isSignedIn = `(d.session IS NULL
    OR EXISTS (SELECT FROM workflow.sessions x WHERE x.community_id = d.community_id AND x.id = d.session OFFSET 0))`

	// Another user can take over a device only with its secret, as a browser's next user has it. The user's
	// devices whose sessions have ended make room.
	sqlAddDevice = `
WITH ended AS (
    DELETE FROM workflow.devices d WHERE community_id = $1 AND pubkey = $2 AND id <> $3 AND NOT ` + isSignedIn + `)
INSERT INTO workflow.devices AS d (community_id, pubkey, id, name, endpoint, p256dh, auth, session)
SELECT $1, $2, $3, $4, $5, $6, $7, nullif($9, '')
WHERE (SELECT count(*) FROM workflow.devices d
    WHERE community_id = $1 AND pubkey = $2 AND id <> $3 AND ` + isSignedIn + `) < $8
ON CONFLICT (community_id, id) DO UPDATE SET pubkey = $2, name = $4, p256dh = $6, auth = $7, session = excluded.session
WHERE d.pubkey = $2 OR d.auth = $7`

	sqlReportActivity = `
UPDATE workflow.subscribers SET active_at = now(), active_until = now() + $3::interval
WHERE community_id = $1 AND pubkey = $2`
)

// Account returns the caller's state. The first call in a community generates its VAPID keys.
func (s *Service) Account(ctx context.Context, caller httpapi.Caller) (*api.NotificationAccount, error) {
	a := &api.NotificationAccount{Email: api.Email{Available: s.mailer != nil}}
	read := func() error {
		return s.db.QueryRow(ctx, sqlAccount, int64(caller.Community), caller.PubKey[:]).Scan(
			&a.PushKey, &a.HideText, &a.Preferences, &a.Email.Address, &a.Email.Subscribed, &a.Email.Pending,
			&a.Email.Suggested, &a.Devices)
	}
	err := read()
	if errors.Is(err, pgx.ErrNoRows) {
		if err = s.createSettings(ctx, caller); err == nil {
			err = read()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read notification settings: %w", err)
	}
	if a.Preferences.Channels == nil {
		a.Preferences.Channels = map[string]api.NotificationLevel{}
	}
	if a.Preferences.Keywords == nil {
		a.Preferences.Keywords = []string{}
	}
	return a, nil
}

// createSettings does nothing if the community has its settings.
func (s *Service) createSettings(ctx context.Context, caller httpapi.Caller) error {
	private, public, err := webpush.GenerateVAPIDKeys()
	if err == nil {
		_, err = s.db.Exec(ctx, sqlCreateSettings, int64(caller.Community), public, private)
	}
	return err
}

// change runs fn in a transaction that has locked the caller's row, which it creates if necessary.
func (s *Service) change(ctx context.Context, caller httpapi.Caller, fn func(pgx.Tx) error) error {
	if err := s.createSettings(ctx, caller); err != nil {
		return err
	}
	return postgres.InTx(ctx, s.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, sqlLockSubscriber, int64(caller.Community), caller.PubKey[:], caller.BaseURL())
		if err != nil {
			return err
		}
		return fn(tx)
	})
}

// SetPreferences applies a change to the caller's preferences, or returns a fault.Invalid error. It
// does not check that the channels exist, which would reveal hidden ones.
func (s *Service) SetPreferences(ctx context.Context, caller httpapi.Caller, change api.PreferencesChange) error {
	return s.change(ctx, caller, func(tx pgx.Tx) error {
		var p api.Preferences
		if err := tx.QueryRow(ctx, sqlPreferences, int64(caller.Community), caller.PubKey[:]).Scan(&p); err != nil {
			return err
		}
		if err := p.Apply(change, time.Now()); err != nil {
			return fault.New(fault.Invalid, err.Error())
		}
		watched := []string{}
		for channel, level := range p.Channels {
			if level == api.LevelAll {
				watched = append(watched, channel)
			}
		}
		_, err := tx.Exec(ctx, sqlSavePreferences,
			int64(caller.Community), caller.PubKey[:], p, p.Keywords, watched, termsOf(p.Keywords))
		return err
	})
}

func termsOf(keywords []string) []string {
	terms := make([]string, len(keywords))
	for i, keyword := range keywords {
		terms[i] = api.KeywordTerm(keyword)
	}
	return terms
}

// errAgent keeps one person from multiplying the limits per user, and other authors' costs, by their
// number of agents.
var errAgent = fault.New(fault.Restricted, "agents cannot get push or email notifications; subscribe to events instead")

// AddDevice registers a push subscription, or updates the one that has the same endpoint. It returns a
// fault.Restricted error for an agent.
func (s *Service) AddDevice(ctx context.Context, caller httpapi.Caller, sub api.PushSubscription) error {
	if !caller.Owner.IsZero() {
		return errAgent
	}
	if err := s.checkSubscription(sub); err != nil {
		return fault.New(fault.Invalid, err.Error())
	}
	hash := sha256.Sum256([]byte(sub.Endpoint))
	return s.change(ctx, caller, func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, sqlAddDevice, int64(caller.Community), caller.PubKey[:], hex.EncodeToString(hash[:16]),
			oneLine(sub.Name, api.MaxDeviceName), sub.Endpoint, sub.Keys.P256dh, sub.Keys.Auth,
			api.MaxDevices, caller.Session)
		if err == nil && tag.RowsAffected() == 0 {
			return fault.New(fault.Restricted, fmt.Sprintf(
				"a user can have at most %d devices, and an endpoint one user; remove a device first", api.MaxDevices)).
				WithCode(errcode.LimitReached)
		}
		return err
	})
}

func (s *Service) checkSubscription(sub api.PushSubscription) error {
	u, err := url.Parse(sub.Endpoint)
	if err != nil || len(sub.Endpoint) > api.MaxEndpointSize || u.Hostname() == "" || u.User != nil ||
		strings.ContainsRune(sub.Endpoint, 0) ||
		u.Scheme != "https" && (u.Scheme != "http" || !slices.Contains(s.cfg.PushAllow, u.Hostname())) {
		return fmt.Errorf("endpoint must be an https URL of at most %d bytes", api.MaxEndpointSize)
	}
	if _, err := ecdh.P256().NewPublicKey(decodeKey(sub.Keys.P256dh)); err != nil {
		return errors.New("keys.p256dh must be an uncompressed P-256 point in base64url, without padding")
	}
	if len(decodeKey(sub.Keys.Auth)) != 16 {
		return errors.New("keys.auth must be 16 bytes in base64url, without padding")
	}
	return nil
}

// decodeKey returns nil unless text is the canonical encoding of a value.
func decodeKey(text string) []byte {
	key, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || base64.RawURLEncoding.EncodeToString(key) != text {
		return nil
	}
	return key
}

// RemoveDevice deletes one of the caller's devices, or returns a fault.NotFound error.
func (s *Service) RemoveDevice(ctx context.Context, caller httpapi.Caller, id string) error {
	notFound := fault.New(fault.NotFound, "device not found")
	if _, err := hex.DecodeString(id); err != nil {
		return notFound
	}
	tag, err := s.db.Exec(ctx, sqlDeleteDevice, int64(caller.Community), id, caller.PubKey[:])
	if err == nil && tag.RowsAffected() == 0 {
		return notFound
	}
	return err
}

// ReportActivity records that the caller is using an app, or has just stopped. Messages that arrived
// before the report are not pushed, because the app has shown them.
func (s *Service) ReportActivity(ctx context.Context, caller httpapi.Caller, activity api.Activity) error {
	var lease time.Duration
	if activity.Active {
		lease = activeFor
	}
	_, err := s.db.Exec(ctx, sqlReportActivity, int64(caller.Community), caller.PubKey[:], lease)
	return err
}
