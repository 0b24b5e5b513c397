package workflows

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const maxPerChannel = 50

type currentArgs struct {
	Community tenant.ID
	ID        uuid.UUID
	PubKey    nostr.PubKey
	Channel   int64
}

type currentRow struct {
	Key        uuid.UUID
	Foreign    bool
	ChannelID  int64
	Version    string
	SecretHash []byte
	SigningKey []byte
}

// sqlCurrent finds user @pubkey's own workflow, or else another one that the user can see. A hidden
// workflow must look like a missing one, so its ID can be used again. So can the ID of a workflow that
// belongs to a key that the user has replaced.
var sqlCurrent = stmt.Query[currentArgs, currentRow](`
SELECT key, owner <> @pubkey OR channel_id <> @channel AS foreign, channel_id, encode(version, 'hex') AS version,
    secret_hash, signing_key
FROM workflow.live_definitions d WHERE community_id = @community AND id = @id
    AND (owner = @pubkey OR `+access.CurrentKey("@community", "d.owner")+` <> @pubkey
        AND workflow.channel_role(@community, channel_id, @pubkey, false) IS NOT NULL)
ORDER BY owner <> @pubkey LIMIT 1`, stmt.Uses("definitions_id"))

// sqlExpirePredecessors expires the workflows with ID $2 of the keys that user $3 has replaced. Their
// secrets and runs are not inherited, because a thief may have had the key.
var sqlExpirePredecessors = stmt.Exec3[tenant.ID, uuid.UUID, nostr.PubKey](`
UPDATE ingest.events SET expires_at = `+access.EraseNow+` WHERE ctid = ANY (ARRAY(
    SELECT (SELECT ctid FROM ingest.events WHERE community_id = $1 AND id = d.version)
    FROM workflow.definitions d WHERE d.id = $2 AND d.community_id = $1
        AND d.owner <> $3 AND `+access.CurrentKey("$1", "d.owner")+` = $3))`, stmt.Uses("definitions_id"))

var sqlCountOthers = stmt.Query2[tenant.ID, int64, int](`
SELECT count(*) FROM workflow.live_definitions WHERE community_id = $1 AND channel_id = $2`,
	stmt.Uses("definitions_channel"))

type commandTakenArgs struct {
	Community tenant.ID
	Channel   int64
	Command   string
	Key       uuid.UUID
}

// sqlCommandTaken returns the name of another workflow in the channel with the same command.
var sqlCommandTaken = stmt.Query[commandTakenArgs, string](`
SELECT (SELECT d.name FROM workflow.definitions d WHERE d.key = l.key AND d.community_id = @community) AS name
FROM workflow.live_definitions l
WHERE l.community_id = @community AND l.channel_id = @channel AND l.key IS DISTINCT FROM @key
    AND (SELECT d.command FROM workflow.definitions d WHERE d.key = l.key AND d.community_id = @community) = @command`,
	stmt.Uses("definitions_channel"))

var sqlOutgoingWebhooks = stmt.Query1[tenant.ID, bool](`
SELECT outgoing_webhooks FROM ingest.communities WHERE id = $1`)

type saveArgs struct {
	Key           uuid.UUID
	Community     tenant.ID
	ID            uuid.UUID
	Channel       int64
	PubKey        nostr.PubKey
	Version       nostr.ID
	TriggerType   workflow.TriggerType
	WebhookHash   []byte
	SigningKey    []byte
	NextFire      *time.Time
	Content       string
	Enabled       bool
	CallsWebhooks bool
	Name          string
	MadeBy        string
	Command       string
}

// An update keeps a scheduled instant that is due but has not fired yet. A person receives the new webhook secret of
// their own workflow, so its previous issuer no longer counts.
var sqlSave = stmt.Exec[saveArgs](`
WITH saved AS (
    INSERT INTO workflow.definitions AS d
        (key, community_id, id, channel_id, owner, version, trigger_type, secret_hash, signing_key, next_fire_at,
        enabled, needs_admin, name, made_by, command)
    VALUES (@key, @community, @id, @channel, @pubkey, @version, @trigger_type, @webhook_hash, @signing_key, @next_fire,
        @enabled, @calls_webhooks, left(@name, 100), nullif(@made_by, ''), nullif(@command, ''))
    ON CONFLICT (key) DO UPDATE SET version = @version, trigger_type = @trigger_type, secret_hash = @webhook_hash,
    signing_key = @signing_key, enabled = @enabled, needs_admin = @calls_webhooks,
        name = excluded.name, made_by = excluded.made_by, command = excluded.command,
        issued_by = CASE WHEN d.secret_hash IS NOT DISTINCT FROM excluded.secret_hash
            OR ` + access.Bot("d.community_id", "d.owner") + ` THEN d.issued_by END,
        next_fire_at = CASE WHEN @next_fire IS NOT NULL AND d.next_fire_at <= now() THEN d.next_fire_at
            ELSE @next_fire END
)
INSERT INTO workflow.versions (definition, version, source, made_by)
VALUES (@key, @version, @content, nullif(@made_by, '')) ON CONFLICT DO NOTHING`)

// save is the payload of kind 30620.
type save struct {
	id         uuid.UUID
	definition *workflow.Definition
	// keys is nil in an import, whose signing key nobody receives. Vault.Reseal encrypts that one.
	keys *escrow.Keyring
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

func parseSave(ve *policy.ValidatedEvent) (save, policy.Verdict) {
	id, v := parseID(ve.Event.DTag())
	if !v.Accepted() {
		return save{}, v
	}
	if value, _ := ve.Event.Tags.First("rotate-secrets"); value != "" && value != "true" {
		return save{}, policy.Invalid(`rotate-secrets must be "true" or empty; omit the tag to keep the secrets`)
	}
	definition, err := workflow.Parse(ve.Event.Content)
	if err != nil {
		return save{}, policy.Invalid("workflow YAML parse error: " + err.Error())
	}
	h, _ := ve.Event.Channel()
	if err := definition.CheckChannel(h); err != nil {
		return save{}, policy.Invalid(err.Error())
	}
	return save{id: id, definition: definition}, policy.Verdict{}
}

func saveWorkflow(ctx context.Context, tx *txn.Tx, s save) (policy.Verdict, error) {
	ch, err := channel.Load(ctx, tx, tx.Channel, tx.Actor)
	switch {
	case err != nil:
		return policy.Verdict{}, err
	case !ch.CheckPoster().Accepted():
		return ch.CheckPoster(), nil
	case ch.Archived:
		return policy.ChannelArchived, nil
	case !s.definition.AllowsOwner(string(ch.ActorRole)):
		return policy.Restricted("workflows with call_webhook actions require the owner or admin role").
			WithCode(errcode.ChannelAdminRequired), nil
	}

	row := currentRow{Key: uuid.New()}
	if v, err := s.check(ctx, tx, ch, &row); err != nil || !v.Accepted() {
		return v, err
	}
	var warnings []string
	switch {
	case row.Foreign:
		err = takeOver(ctx, tx, &row)
		warnings = append(warnings, takeoverWarning)
	case row.Version == "":
		err = tx.Run(ctx, "expire replaced workflow", sqlExpirePredecessors(tx.Community, s.id, tx.Actor))
	default:
		err = tx.Run(ctx, "expire previous version", sqlExpireVersion(tx.Community, row.Version, tx.Actor))
	}
	if err != nil {
		return policy.Verdict{}, err
	}
	stored := secrets{webhookHash: row.SecretHash, signingKey: row.SigningKey}
	if tx.Event.Tags.Count("rotate-secrets") > 0 {
		stored = secrets{}
	}
	response := stored.generate(s.definition)
	response["workflow_id"] = s.id.String()
	if s.definition.CallsWebhooks() {
		var allowed bool
		if err := sqlOutgoingWebhooks(tx.Community).Scan(ctx, tx.Conn, &allowed); err != nil {
			return policy.Verdict{}, fmt.Errorf("read webhook setting: %w", err)
		}
		if !allowed {
			warnings = append(warnings, workflow.WebhooksDisabled)
		}
	}
	s.warn(response, warnings)
	return policy.Response(response), s.store(ctx, tx, tx.Event, row.Key, ch.ID, stored)
}

// warn adds warnings to the one that a response may have, followed by the definition's.
func (s save) warn(response map[string]any, warnings []string) {
	if earlier, ok := response["warning"].(string); ok {
		warnings = append([]string{earlier}, warnings...)
	}
	if warnings = append(warnings, s.definition.Warnings()...); len(warnings) > 0 {
		response["warning"] = strings.Join(warnings, "; ")
	}
}

// check reads the workflow that s replaces into row, if there is one, and decides whether s can be stored.
func (s save) check(ctx context.Context, tx *txn.Tx, ch *channel.Channel, row *currentRow) (policy.Verdict, error) {
	var others int
	args := currentArgs{Community: tx.Community, ID: s.id, PubKey: tx.Actor, Channel: ch.ID}
	err := sqlCurrent(args).Scan(ctx, tx.Conn, row)
	if errors.Is(err, pgx.ErrNoRows) {
		err = sqlCountOthers(tx.Community, ch.ID).Scan(ctx, tx.Conn, &others)
	}
	var rivals []string
	if err == nil && s.command() != "" {
		args := commandTakenArgs{Community: tx.Community, Channel: ch.ID, Command: s.command(), Key: row.Key}
		rivals, err = sqlCommandTaken(args).All(ctx, tx.Conn)
	}
	expected, conditional := tx.Event.Tags.First(nostr.RevisionTag)
	switch {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("read workflow: %w", err)
	case row.Foreign && !row.mayTakeOver(ch, conditional):
		return policy.Restricted("workflow belongs to a different owner or channel").
			WithCode(errcode.WorkflowOwnerRequired), nil
	case conditional && expected != row.Version:
		return policy.Invalid("conflict: workflow changed since it was loaded").WithCode(errcode.StaleVersion), nil
	case others >= maxPerChannel:
		return policy.Restricted(fmt.Sprintf("a channel can have at most %d workflows", maxPerChannel)).
			WithCode(errcode.QuotaReached), nil
	case len(rivals) > 0:
		return s.commandTaken(rivals[0]), nil
	}
	return policy.Verdict{}, nil
}

// commandTaken refuses s because the workflow named rival has its command.
func (s save) commandTaken(rival string) policy.Verdict {
	return policy.Invalid(fmt.Sprintf("the workflow %q already has the command /%s", rival, s.command())).
		WithCode(errcode.CommandTaken)
}

// command returns the name of the workflow's command, or "".
func (s save) command() string {
	if s.definition.Command == nil {
		return ""
	}
	return s.definition.Command.Name
}

// store writes the definition, whose event is ev, under the given key.
func (s save) store(ctx context.Context, tx *txn.Tx, ev *nostr.Event, key uuid.UUID, channel int64, k secrets) error {
	acts := []journal.Act{
		{Kind: journal.EditWorkflow, Target: s.id.String(), Scope: tx.Channel, Value: ev.ID.String()},
		{Kind: journal.PauseWorkflow, Target: s.id.String(), Scope: tx.Channel, Reversed: s.definition.Enabled},
	}
	if ev.Tags.Count("rotate-secrets") > 0 {
		acts = append(acts, journal.Act{Kind: journal.RotateWorkflow, Target: s.id.String(), Scope: tx.Channel})
	}
	if ev == tx.Event { // an import changes nothing that the database had
		if err := tx.Journal(ctx, acts...); err != nil {
			return err
		}
	}
	if s.keys != nil && k.signingKey != nil && !isSealed(k.signingKey) {
		k.signingKey = Secret{Workflow: key, Value: k.signingKey}.Seal(s.keys)
	}
	var nextFire *time.Time
	if s.definition.Enabled && s.definition.Schedule != nil {
		nextFire = new(s.definition.Schedule.Next(time.Unix(tx.Now, 0)))
	}
	return tx.Run(ctx, "save workflow", sqlSave(saveArgs{
		Key: key, Community: tx.Community, ID: s.id, Channel: channel, PubKey: ev.PubKey, Version: ev.ID,
		TriggerType: s.definition.On, WebhookHash: k.webhookHash, SigningKey: k.signingKey,
		NextFire: nextFire, Content: ev.Content, Enabled: s.definition.Enabled,
		CallsWebhooks: s.definition.CallsWebhooks(),
		Name:          strings.ReplaceAll(s.definition.Name, "\x00", ""), MadeBy: tx.Origin.Session(),
		Command: s.command(),
	}))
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
