package notify

import (
	"context"
	"crypto/ecdh"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/SherClockHolmes/webpush-go"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// activeFor is how long a report of activity lasts. Apps repeat it every minute.
const activeFor = 90 * time.Second

// hidesText is the setting of community @community.
const hidesText = `(SELECT hide_notification_text FROM workflow.communities WHERE id = @community)`

// onlyProviderAddresses is the setting of community @community.
const onlyProviderAddresses = `(SELECT provider_email FROM workflow.communities WHERE id = @community)`

// providerAddress is the address that the sign-in provider has verified for user @pubkey, or empty.
const providerAddress = `coalesce((SELECT address FROM workflow.provider_addresses
    WHERE community_id = @community AND pubkey = @pubkey), '')`

// mayMail is true if the community allows email to a, the row of user $2 in workflow.email_addresses,
// and the address is not suspended.
const mayMail = `(NOT ` + onlyProviderAddresses + ` OR a.address = ` + providerAddress + `)
    AND NOT workflow.is_revoked(a.community_id, a.made_by)`

type accountArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
}

type accountRow struct {
	api.NotificationAccount
	api.Email
}

var sqlAccount = stmt.Query[accountArgs, accountRow](`
SELECT c.public_key AS push_key, `+hidesText+` AS hide_text,
    coalesce(s.preferences, '{}') AS preferences, coalesce(a.address, '') AS address,
    a.subscribed IS TRUE AS subscribed, coalesce((SELECT address FROM workflow.email_codes WHERE `+wherePending+`
        LIMIT 1), '') AS pending,
    `+providerAddress+` AS suggested,
    (SELECT coalesce(json_agg(json_build_object('id', id, 'name', name, 'failing', failures > 0,
        'created_at', floor(extract(epoch FROM created_at))) ORDER BY created_at), '[]')
    FROM workflow.devices d WHERE community_id = @community AND pubkey = @pubkey AND `+isSignedIn+`) AS devices
FROM workflow.notification_settings c
LEFT JOIN workflow.subscribers s ON s.community_id = @community AND s.pubkey = @pubkey
LEFT JOIN workflow.email_addresses a ON a.community_id = @community AND a.pubkey = @pubkey AND `+mayMail+`
WHERE c.community_id = @community`, stmt.Uses("devices_user"), stmt.ScansCommunity("email_codes"))

var sqlCreateSettings = stmt.Exec3[tenant.ID, string, string](`
INSERT INTO workflow.notification_settings (community_id, public_key, private_key) VALUES ($1, $2, $3)
ON CONFLICT DO NOTHING`)

var sqlLockSubscriber = stmt.Exec3[tenant.ID, nostr.PubKey, string](`
INSERT INTO workflow.subscribers (community_id, pubkey, base_url) VALUES ($1, $2, $3)
ON CONFLICT (community_id, pubkey) DO UPDATE SET base_url = excluded.base_url`)

var sqlPreferences = stmt.Query2[tenant.ID, nostr.PubKey, api.Preferences](`
SELECT preferences FROM workflow.subscribers WHERE community_id = $1 AND pubkey = $2`)

type savePreferencesArgs struct {
	Community   tenant.ID
	PubKey      nostr.PubKey
	Preferences api.Preferences
	Keywords    []string
	Watched     []string
	Terms       []string
}

var sqlSavePreferences = stmt.Exec[savePreferencesArgs](`
UPDATE workflow.subscribers SET preferences = @preferences, keywords = coalesce(@keywords::text[], '{}'),
    watched = @watched, terms = @terms
WHERE community_id = @community AND pubkey = @pubkey`)

// Device d was registered with a signature, or by a session that has not ended.
const isSignedIn = `(d.session IS NULL
    OR EXISTS (SELECT FROM workflow.sessions x WHERE x.community_id = d.community_id AND x.id = d.session OFFSET 0))`

type addDeviceArgs struct {
	Community  tenant.ID
	PubKey     nostr.PubKey
	Hash       string
	Name       string
	Endpoint   string
	P256dh     string
	Auth       string
	MaxDevices int
	Session    string
}

// Another user can take over a device only with its secret, as a browser's next user has it. The user's
// devices whose sessions have ended make room.
var sqlAddDevice = stmt.Exec[addDeviceArgs](`
WITH ended AS (
    DELETE FROM workflow.devices d WHERE community_id = @community AND pubkey = @pubkey AND id IS DISTINCT FROM @hash
        AND NOT `+isSignedIn+`)
INSERT INTO workflow.devices AS d (community_id, pubkey, id, name, endpoint, p256dh, auth, session)
SELECT @community, @pubkey, @hash, @name, @endpoint, @p256dh, @auth, nullif(@session, '')
WHERE (SELECT count(*) FROM workflow.devices d
    WHERE community_id = @community AND pubkey = @pubkey AND id IS DISTINCT FROM @hash
        AND `+isSignedIn+`) < @max_devices
ON CONFLICT (community_id, id) WHERE id IS NOT NULL DO UPDATE SET pubkey = @pubkey, name = @name, p256dh = @p256dh,
    auth = @auth, session = excluded.session
WHERE d.pubkey = @pubkey OR d.auth = @auth`, stmt.Uses("devices_user"))

var sqlReportActivity = stmt.Exec3[tenant.ID, nostr.PubKey, time.Duration](`
UPDATE workflow.subscribers SET active_at = now(), active_until = now() + $3::interval
WHERE community_id = $1 AND pubkey = $2`)

// Account returns the caller's state. The first call in a community generates its VAPID keys.
func (s *Service) Account(ctx context.Context, caller httpapi.Caller) (*api.NotificationAccount, error) {
	var row accountRow
	a := &row.NotificationAccount
	read := func() error {
		err := sqlAccount(accountArgs{Community: caller.Community, PubKey: caller.PubKey}).Scan(ctx, s.db, &row)
		a.Email = row.Email
		a.Email.Available = s.mailer != nil
		return err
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

// announceTimeout keeps an outage of ingest from delaying a change that has been saved.
const announceTimeout = 2 * time.Second

// Announce tells the caller's open apps to load the account again. They also do so after a reconnect and from time
// to time, so it only logs a failure.
func (s *Service) Announce(ctx context.Context, caller httpapi.Caller) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), announceTimeout)
	defer cancel()
	req := &ingestv1.AnnounceNotificationsRequest{Community: int64(caller.Community), Pubkey: caller.PubKey[:]}
	if _, err := s.relay.AnnounceNotifications(ctx, req); err != nil {
		s.log.LogAttrs(ctx, slog.LevelWarn, "failed to announce changed notification settings", slog.Any("error", err))
	}
}

// createSettings does nothing if the community has its settings.
func (s *Service) createSettings(ctx context.Context, caller httpapi.Caller) error {
	private, public, err := webpush.GenerateVAPIDKeys()
	if err == nil {
		_, err = sqlCreateSettings(caller.Community, public, private).Exec(ctx, s.db)
	}
	return err
}

// change runs fn in a transaction that has locked the caller's row, which it creates if necessary.
func (s *Service) change(ctx context.Context, caller httpapi.Caller, fn func(pgx.Tx) error) error {
	if err := s.createSettings(ctx, caller); err != nil {
		return err
	}
	return postgres.InTx(ctx, s.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		_, err := sqlLockSubscriber(caller.Community, caller.PubKey, caller.BaseURL()).Exec(ctx, tx)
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
		if err := sqlPreferences(caller.Community, caller.PubKey).Scan(ctx, tx, &p); err != nil {
			return err
		}
		if err := p.Apply(change, time.Now()); err != nil {
			return fault.Wrap(fault.Invalid, err.Error(), err)
		}
		watched := []string{}
		for channel, level := range p.Channels {
			if level == api.LevelAll {
				watched = append(watched, channel)
			}
		}
		args := savePreferencesArgs{
			Community: caller.Community, PubKey: caller.PubKey, Preferences: p, Keywords: p.Keywords,
			Watched: watched, Terms: termsOf(p.Keywords),
		}
		_, err := sqlSavePreferences(args).Exec(ctx, tx)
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
		args := addDeviceArgs{
			Community: caller.Community, PubKey: caller.PubKey, Hash: hex.EncodeToString(hash[:16]),
			Name: oneLine(sub.Name, api.MaxDeviceName), Endpoint: sub.Endpoint, P256dh: sub.Keys.P256dh,
			Auth: sub.Keys.Auth, MaxDevices: api.MaxDevices, Session: caller.Session,
		}
		tag, err := sqlAddDevice(args).Exec(ctx, tx)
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
	tag, err := sqlDeleteDevice(caller.Community, id, caller.PubKey).Exec(ctx, s.db)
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
	_, err := sqlReportActivity(caller.Community, caller.PubKey, lease).Exec(ctx, s.db)
	return err
}
