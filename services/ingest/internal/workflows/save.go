package workflows

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/workflow"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const maxPerChannel = 50

var (
	// Finds user $3's own workflow, or else another one that the user can see. A hidden workflow must
	// look like a missing one, so its ID can be used again. So can the ID of a workflow that belongs to a
	// key that the user has replaced. Indexes: definitions_id, archived_identities_pkey.
	sqlCurrent = `
SELECT key, owner <> $3 OR channel_id <> $4, encode(version, 'hex'), secret_hash, signing_key
FROM workflow.live_definitions d WHERE community_id = $1 AND id = $2
    AND (owner = $3 OR ` + access.CurrentKey("$1", "d.owner") + ` <> $3
        AND workflow.channel_role($1, channel_id, $3, false) IS NOT NULL)
ORDER BY owner <> $3 LIMIT 1`

	// Expires the workflows with ID $2 of the keys that user $3 has replaced. Their secrets and runs
	// are not inherited, because a thief may have had the key.
	// Indexes: definitions_id, archived_identities_pkey, events_id.
	sqlExpirePredecessors = `
UPDATE ingest.events SET expires_at = 1 WHERE community_id = $1 AND id = ANY (ARRAY(
    SELECT d.version FROM workflow.definitions d WHERE d.id = $2 AND d.community_id = $1
        AND d.owner <> $3 AND ` + access.CurrentKey("$1", "d.owner") + ` = $3))`

	// Index: definitions_channel.
	sqlCountOthers = `
SELECT count(*) FROM workflow.live_definitions WHERE community_id = $1 AND channel_id = $2`

	// Index: communities_pkey.
	sqlOutgoingWebhooks = `SELECT outgoing_webhooks FROM ingest.communities WHERE id = $1`

	// An update keeps a scheduled instant that is due but has not fired yet.
	sqlSave = `
WITH saved AS (
    INSERT INTO workflow.definitions AS d
        (key, community_id, id, channel_id, owner, version, trigger_type, secret_hash, signing_key, next_fire_at,
        enabled, needs_admin)
    VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $12, $13)
    ON CONFLICT (key) DO UPDATE SET version = $6, trigger_type = $7, secret_hash = $8, signing_key = $9,
        enabled = $12, needs_admin = $13,
        next_fire_at = CASE WHEN $10 IS NOT NULL AND d.next_fire_at <= now() THEN d.next_fire_at ELSE $10 END
)
INSERT INTO workflow.versions (definition, version, source) VALUES ($1, $6, $11) ON CONFLICT DO NOTHING`
)

// save is the payload of kind 30620.
type save struct {
	id         uuid.UUID
	definition *workflow.Definition
}

var saveHandler = command.Handler[save]{
	Kind:    nostr.KindWorkflow,
	Rules:   rules,
	Parse:   parseSave,
	Execute: saveWorkflow,
	Action:  audit.WorkflowSaved,
	Object: func(tx *txn.Tx, s save) audit.Object {
		return audit.Object{Type: "workflow", ID: s.id.String()}.In(tx.Channel)
	},
}

func parseSave(c *policy.Candidate) (save, policy.Verdict) {
	id, v := parseID(c.Event.DTag())
	if !v.Accepted() {
		return save{}, v
	}
	if value, _ := c.Event.Tags.First("rotate-secrets"); value != "" && value != "true" {
		return save{}, policy.Invalid(`rotate-secrets must be "true" or empty; omit the tag to keep the secrets`)
	}
	definition, err := workflow.Parse(c.Event.Content)
	if err != nil {
		return save{}, policy.Invalid("workflow YAML parse error: " + err.Error())
	}
	h, _ := c.Event.Channel()
	if err := definition.CheckChannel(h); err != nil {
		return save{}, policy.Invalid(err.Error())
	}
	return save{id, definition}, policy.Verdict{}
}

func saveWorkflow(ctx context.Context, tx *txn.Tx, s save) (policy.Verdict, error) {
	ch, err := channel.Load(ctx, tx, tx.Channel, tx.Actor)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case ch.ActorRole == "":
		return policy.NotChannelMember, nil
	case ch.Archived:
		return policy.ChannelArchived, nil
	case !s.definition.AllowsOwner(string(ch.ActorRole)):
		return policy.Restricted("workflows with call_webhook actions require the owner or admin role"), nil
	}

	var (
		key     = uuid.New()
		foreign bool
		version string
		stored  secrets
		others  int
	)
	err = tx.Conn.QueryRow(ctx, sqlCurrent, tx.Community, s.id, tx.Actor[:], ch.ID).
		Scan(&key, &foreign, &version, &stored.webhookHash, &stored.signingKey)
	if errors.Is(err, pgx.ErrNoRows) {
		err = tx.Conn.QueryRow(ctx, sqlCountOthers, tx.Community, ch.ID).Scan(&others)
	}
	expected, conditional := tx.Event.Tags.First(nostr.RevisionTag)
	switch {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read workflow: %w", err)
	case foreign:
		return policy.Restricted("workflow belongs to a different owner or channel"), nil
	case conditional && expected != version:
		return policy.Invalid("conflict: workflow changed since it was loaded").WithCode(errcode.StaleVersion), nil
	case others >= maxPerChannel:
		return policy.Restricted(fmt.Sprintf("a channel can have at most %d workflows", maxPerChannel)), nil
	}

	if version == "" {
		err := tx.Exec(ctx, "expire replaced workflow", sqlExpirePredecessors, tx.Community, s.id, tx.Actor[:])
		if err != nil {
			return policy.Verdict{}, err
		}
	}
	if tx.Event.Tags.Count("rotate-secrets") > 0 {
		stored = secrets{}
	}
	response := stored.generate(s.definition)
	response["workflow_id"] = s.id.String()
	if s.definition.CallsWebhooks() {
		var allowed bool
		if err := tx.Conn.QueryRow(ctx, sqlOutgoingWebhooks, tx.Community).Scan(&allowed); err != nil {
			return policy.Verdict{}, fmt.Errorf("read webhook setting: %w", err)
		}
		if !allowed {
			response["warning"] = workflow.WebhooksDisabled
		}
	}
	return policy.Response(response), s.store(ctx, tx, tx.Event, key, ch.ID, stored)
}

// store writes the definition, whose event is ev, under the given key.
func (s save) store(ctx context.Context, tx *txn.Tx, ev *nostr.Event, key uuid.UUID, channel int64, k secrets) error {
	var nextFire *time.Time
	if s.definition.Enabled && s.definition.Schedule != nil {
		nextFire = new(s.definition.Schedule.Next(time.Unix(tx.Now, 0)))
	}
	return tx.Exec(ctx, "save workflow", sqlSave,
		key, tx.Community, s.id, channel, ev.PubKey[:], ev.ID[:], s.definition.On,
		k.webhookHash, k.signingKey, nextFire, ev.Content, s.definition.Enabled, s.definition.CallsWebhooks())
}

type secrets struct{ webhookHash, signingKey []byte }

// generate creates the secrets that d needs and s lacks. It returns them as OK response fields,
// which is the only time that they are shown.
func (s *secrets) generate(d *workflow.Definition) map[string]any {
	fields := map[string]any{}
	if d.On != workflow.OnWebhook {
		s.webhookHash = nil
	} else if s.webhookHash == nil {
		secret := rand.Text()
		hash := sha256.Sum256([]byte(secret))
		s.webhookHash = hash[:]
		fields["webhook_secret"] = secret
	}
	// An unused signing key is kept because runs of earlier versions may still need it.
	if d.CallsWebhooks() && s.signingKey == nil {
		s.signingKey = make([]byte, sha256.Size)
		_, _ = rand.Read(s.signingKey)
		fields["signing_secret"] = "whsec_" + base64.StdEncoding.EncodeToString(s.signingKey)
	}
	return fields
}
