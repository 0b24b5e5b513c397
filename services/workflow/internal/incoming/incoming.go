// Package incoming manages incoming webhooks and posts their messages.
//
// The relay signs a webhook's messages, with the permissions of the channel admin who created it, or of the bot
// that it was moved to.
// Package engine prunes and purges the tables, together with the rest of the schema.
package incoming

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
)

const (
	maxPerChannel = 20
	maxPerCreator = 200
	// secretPrefix lets secret scanners find leaked URLs. It also makes a secret longer than a block
	// of SHA-256; see validSignature.
	secretPrefix = "apiary_whk_" //nolint:gosec // not a credential
)

// Returns user $2's access to the channel that the appended condition selects, if they can read it.
const selectChannel = `
SELECT c.id AS key, c.h AS id, c.archived, workflow.channel_role($1, c.id, $2, false) IN ('owner', 'admin') AS is_admin,
    workflow.channel_role($1, c.id, $2, true) IS NOT NULL AS can_write,
    EXISTS (SELECT FROM workflow.channel_moderators m
        WHERE m.community_id = $1 AND m.channel_id = c.id AND m.pubkey = $2) AS moderates
FROM workflow.webhook_channels c
WHERE c.community_id = $1 AND workflow.channel_role($1, c.id, $2, false) IS NOT NULL AND `

var sqlChannelByID = stmt.Query3[tenant.ID, nostr.PubKey, string, channel](selectChannel + `c.h = $3`)

var sqlChannelByWebhook = stmt.Query3[tenant.ID, nostr.PubKey, uuid.UUID, channel](
	selectChannel + `c.id = (SELECT channel_id FROM workflow.webhooks WHERE community_id = $1 AND id = $3)`)

// sqlLockCommunity keeps the counts in sqlCreate exact.
var sqlLockCommunity = stmt.Exec1[int64](`SELECT pg_advisory_xact_lock(hashtext('workflow.webhooks'), hashint8($1))`)

type createArgs struct {
	ID            uuid.UUID
	Community     int64
	Key           int64
	PubKey        nostr.PubKey
	Name          string
	Hash          []byte
	MaxPerChannel int
	MaxPerCreator int
	MadeBy        string
}

var sqlCreate = stmt.Query[createArgs, int64](`
INSERT INTO workflow.webhooks (id, community_id, channel_id, creator, name, secret_hash, made_by)
SELECT @id, @community, @key, @pubkey, @name, @hash, nullif(@made_by, '')
FROM workflow.webhooks w
CROSS JOIN workflow.webhook_channels_by_id(w.community_id, w.channel_id) AS c
WHERE w.community_id = @community AND public.whole_community(w.community_id)
HAVING count(*) FILTER (WHERE w.channel_id = @key) < @max_per_channel
    AND count(*) FILTER (WHERE w.creator = @pubkey) < @max_per_creator
RETURNING floor(extract(epoch FROM created_at))::bigint`, stmt.ScansCommunity("webhooks"))

// sqlModeratedChannel returns the ID of the channel of webhook $3, if user $2 moderates the community.
var sqlModeratedChannel = stmt.Query3[tenant.ID, nostr.PubKey, uuid.UUID, string](`
SELECT c.h FROM workflow.webhooks w CROSS JOIN workflow.webhook_channels_by_id($1, w.channel_id) AS c
WHERE w.id = $3 AND w.community_id = $1 AND NOT c.deleted AND workflow.moderates($1, $2)`)

var sqlRevoke = stmt.Exec1[uuid.UUID](`DELETE FROM workflow.webhooks WHERE id = $1`,
	stmt.CrossesCommunities("webhooks"))

var (
	errNoChannel = fault.New(fault.NotFound, "channel not found")
	errNotAdmin  = fault.New(fault.Restricted, "only the channel's owners and admins may manage its webhooks").
			WithCode(errcode.ChannelAdminRequired)
	errReadOnly = fault.New(fault.Restricted, "the channel is archived, or you are timed out")
	// ErrNotFound is the response for a webhook that is missing, hidden or in another community.
	ErrNotFound = fault.New(fault.NotFound, "webhook not found")
)

// Service is one replica's access to the webhooks. It is safe for concurrent use.
type Service struct {
	db       *pgxpool.Pool
	relay    ingestv1.RelayServiceClient
	budget   *budget.Budget
	rates    *limit.Shares
	mentions *limit.Shares
	requests metric.Int64Counter
}

// New returns a Service without connecting to its dependencies.
func New(
	db *pgxpool.Pool, relay ingestv1.RelayServiceClient, events *budget.Budget, meter metric.Meter,
) (*Service, error) {
	requests, err := meter.Int64Counter("apiary_workflow_webhook_requests", metric.WithUnit("{request}"),
		metric.WithDescription("Requests to incoming webhooks, by format and outcome."))
	if err != nil {
		return nil, fmt.Errorf("create metrics: %w", err)
	}
	rates := limit.NewShares(meter, "workflow.webhook-rate", requestRates)
	mentions := limit.NewShares(meter, "workflow.webhook-mentions", mentionRates)
	return &Service{db: db, relay: relay, budget: events, rates: rates, mentions: mentions, requests: requests}, nil
}

// channel is a row of selectChannel.
type channel struct {
	Key      int64
	ID       string
	Archived bool
	IsAdmin  bool
	CanWrite bool
	// Moderates is set for an owner or admin of the community (ADR 69).
	Moderates bool
}

// administered returns the channel that where selects, if the caller is an admin of it or of the
// community. It returns notFound if the caller cannot read it.
func (s *Service) administered(ctx context.Context, query *stmt.Rows[channel], notFound error) (channel, error) {
	ch, err := query.One(ctx, s.db)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return ch, notFound
	case err != nil:
		return ch, fmt.Errorf("read channel: %w", err)
	case !ch.IsAdmin && !ch.Moderates:
		return ch, errNotAdmin
	}
	return ch, nil
}

// Create adds a webhook and returns it with its URL and secret. It requires an admin of the channel.
func (s *Service) Create(
	ctx context.Context, caller httpapi.Caller, req api.WebhookRequest,
) (none api.Webhook, _ error) {
	name := strings.TrimSpace(req.Name)
	if !isLabel(name) {
		return none, fault.New(fault.Invalid,
			fmt.Sprintf("the name must have 1 to %d printable characters", api.MaxWebhookNameLength)).
			WithCode(errcode.NameInvalid)
	}
	if !isLabel(req.Channel) {
		return none, errNoChannel
	}
	ch, err := s.administered(ctx, sqlChannelByID(caller.Community, caller.PubKey, req.Channel), errNoChannel)
	if err != nil {
		return none, err
	}
	switch {
	case !ch.IsAdmin:
		return none, fault.New(fault.Restricted, "a webhook posts as an admin of its channel; give yourself that role first").
			WithCode(errcode.ChannelAdminRequired)
	case !ch.CanWrite:
		return none, errReadOnly
	}
	w := api.Webhook{ID: uuid.New(), Channel: ch.ID, Name: name, Creator: caller.PubKey, Secret: newSecret()}
	w.URL = caller.BaseURL() + "/webhooks/" + w.ID.String() + "/" + w.Secret
	community := int64(caller.Community)
	hash := sha256.Sum256([]byte(w.Secret))
	err = postgres.InTx(ctx, s.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		if _, err := sqlLockCommunity(community).Exec(ctx, tx); err != nil {
			return err
		}
		args := createArgs{
			ID: w.ID, Community: community, Key: ch.Key, PubKey: caller.PubKey, Name: name, Hash: hash[:],
			MaxPerChannel: maxPerChannel, MaxPerCreator: maxPerCreator,
			MadeBy: caller.Session,
		}
		if err := sqlCreate(args).Scan(ctx, tx, &w.CreatedAt); err != nil {
			return err
		}
		return commitlog.AppendAudit(ctx, tx,
			auditRecord(tenant.ID(community), audit.WebhookCreated, w.ID, ch.ID, caller.PubKey[:]))
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return none, fault.New(fault.Restricted, fmt.Sprintf(
			"a channel can have at most %d webhooks, and a user %d; revoke one first", maxPerChannel, maxPerCreator)).
			WithCode(errcode.LimitReached)
	}
	return w, err
}

// isLabel reports whether text can be a name. It excludes control and format characters, with which a
// name could hide or reorder the bot marker that follows it.
func isLabel(text string) bool {
	return text != "" && utf8.ValidString(text) && utf8.RuneCountInString(text) <= api.MaxWebhookNameLength &&
		!strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) })
}

func newSecret() string {
	var random [28]byte
	rand.Read(random[:])
	return secretPrefix + hex.EncodeToString(random[:])
}

// channelToRevoke returns the ID of a webhook's channel, if the caller may revoke the webhook. The community's admins
// may even in a channel that they cannot read, because that channel can have lost all of its own admins.
func (s *Service) channelToRevoke(ctx context.Context, caller httpapi.Caller, id uuid.UUID) (string, error) {
	switch h, err := sqlModeratedChannel(caller.Community, caller.PubKey, id).One(ctx, s.db); {
	case err == nil:
		return h, nil
	case !errors.Is(err, pgx.ErrNoRows):
		return "", fmt.Errorf("read channel: %w", err)
	}
	ch, err := s.administered(ctx, sqlChannelByWebhook(caller.Community, caller.PubKey, id), ErrNotFound)
	if err == nil && !ch.CanWrite && !ch.Archived {
		return "", errReadOnly
	}
	return ch.ID, err
}

// Revoke deletes a webhook, after any message that it is publishing. It requires an admin of the
// community or of the webhook's channel, which may be archived. Its URL cannot be restored, so a session needs a
// recent sign-in.
func (s *Service) Revoke(ctx context.Context, caller httpapi.Caller, id uuid.UUID) error {
	h, err := s.channelToRevoke(ctx, caller, id)
	if err != nil {
		return err
	}
	if err := stepup.Check(ctx, s.db, caller.Community, caller.Origin, stepup.None); err != nil {
		return err
	}
	return postgres.InTx(ctx, s.db, pgx.TxOptions{}, func(tx pgx.Tx) error {
		tag, err := sqlRevoke(id).Exec(ctx, tx)
		if err != nil {
			return err
		}
		if tag.RowsAffected() == 0 {
			return ErrNotFound
		}
		record := auditRecord(caller.Community, audit.WebhookRevoked, id, h, caller.PubKey[:])
		return commitlog.AppendAudit(ctx, tx, record)
	})
}

// auditRecord omits the webhook's name, because the log's readers may not see its channel.
func auditRecord(
	community tenant.ID, action audit.Action, id uuid.UUID, channel string, actor []byte,
) *busv1.AuditRecord {
	return &busv1.AuditRecord{
		Community: int64(community), Action: string(action), Actor: actor, Channel: channel, ObjectType: "webhook",
		ObjectId: id.String(),
	}
}
