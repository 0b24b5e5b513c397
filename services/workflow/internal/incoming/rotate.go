package incoming

import (
	"context"
	"crypto/sha256"
	"errors"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
)

type rotateArgs struct {
	Community tenant.ID
	ID        uuid.UUID
	PubKey    nostr.PubKey
	Hash      []byte
	MadeBy    string
}

// sqlRotate makes @pubkey the creator, unless that is a bot. Nobody gets a secret that posts as another person.
var sqlRotate = stmt.Query[rotateArgs, api.Webhook](`
UPDATE workflow.webhooks SET secret_hash = @hash, made_by = nullif(@made_by, ''), announced = '',
    creator = CASE WHEN workflow.is_bot(@community, creator) THEN creator ELSE @pubkey END,
    issued_by = CASE WHEN workflow.is_bot(@community, creator) THEN @pubkey::bytea END
WHERE id = @id AND community_id = @community
RETURNING id, name, creator, issued_by, floor(extract(epoch FROM created_at))::bigint AS created_at`)

var sqlManages = stmt.Query3[tenant.ID, uuid.UUID, nostr.PubKey, bool](`
SELECT EXISTS (SELECT FROM workflow.webhooks
    WHERE id = $2 AND community_id = $1 AND workflow.manages($1, channel_id, creator, $3))`)

// Rotate replaces a webhook's secret, and returns the webhook with its new URL. It keeps the webhook's ID, and so its
// threads. It requires the role of workflow.manages, and a recent sign-in, because the old URL cannot be restored.
func (s *Service) Rotate(ctx context.Context, caller httpapi.Caller, ref api.WebhookRef) (w api.Webhook, _ error) {
	ch, err := s.administered(ctx, sqlChannelByWebhook(caller.Community, caller.PubKey, ref.ID), ErrNotFound)
	if err != nil {
		return w, err
	}
	switch manages, err := sqlManages(caller.Community, ref.ID, caller.PubKey).One(ctx, s.db); {
	case err != nil:
		return w, err
	case !ch.CanWrite:
		return w, errReadOnly
	case !manages:
		return w, errNotAdmin
	}
	if err := stepup.Check(ctx, s.db, caller.Community, caller.Origin, stepup.None); err != nil {
		return w, err
	}
	secret := newSecret()
	hash := sha256.Sum256([]byte(secret))
	args := rotateArgs{
		Community: caller.Community, ID: ref.ID, PubKey: caller.PubKey, Hash: hash[:], MadeBy: caller.Session,
	}
	err = postgres.InTx(ctx, s.db, pgx.TxOptions{}, func(tx pgx.Tx) (err error) {
		if w, err = sqlRotate(args).One(ctx, tx); err != nil {
			return err
		}
		return commitlog.AppendAudit(ctx, tx,
			auditRecord(caller.Community, audit.WebhookRotated, ref.ID, ch.ID, caller.PubKey[:]))
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return api.Webhook{}, ErrNotFound
	}
	w.Channel = ch.ID
	w.Secret = secret
	w.URL = caller.BaseURL() + "/webhooks/" + w.ID.String() + "/" + secret
	return w, err
}
