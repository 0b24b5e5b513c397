package replay

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/agents"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/bots"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/repos"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlDeleteCodes = stmt.Exec2[tenant.ID, int64](`
DELETE FROM ingest.channel_invites WHERE community_id = $1 AND channel_id = $2`, stmt.Uses("channel_invites_pkey"))

var sqlDeleteWebhook = stmt.Exec2[tenant.ID, string](`
DELETE FROM workflow.webhooks WHERE id = $2::text::uuid AND community_id = $1`)

// unknownBytes is a secret, or the hash of one, that nobody has. The journal does not have the new secret.
const unknownBytes = `sha256(uuid_send(gen_random_uuid()))`

var sqlVoidWebhookSecret = stmt.Exec2[tenant.ID, string](`
UPDATE workflow.webhooks SET secret_hash = ` + unknownBytes + ` WHERE id = $2::text::uuid AND community_id = $1`)

var sqlVoidWorkflowSecrets = stmt.Exec3[tenant.ID, string, string](`
UPDATE workflow.definitions d SET secret_hash = CASE WHEN d.secret_hash IS NOT NULL THEN `+unknownBytes+` END,
    signing_key = CASE WHEN d.signing_key IS NOT NULL THEN `+unknownBytes+` END`+whereWorkflow,
	stmt.Uses("definitions_id"))

// whereWorkflow selects the row d of workflow $2 in channel $3.
const whereWorkflow = `
WHERE d.id = $2::text::uuid AND d.community_id = $1 AND (SELECT h FROM ingest.channels_by_id($1, d.channel_id)) = $3`

var sqlSuspendWorkflow = stmt.Exec3[tenant.ID, string, string](`
UPDATE workflow.definitions d SET suspended = true`+whereWorkflow, stmt.Uses("definitions_id"))

var sqlExpireWorkflow = stmt.Exec3[tenant.ID, string, string](`
UPDATE ingest.events SET expires_at = `+access.EraseNow+` WHERE ctid = ANY (ARRAY(
    SELECT (SELECT ctid FROM ingest.events WHERE community_id = $1 AND id = d.version)
    FROM workflow.definitions d`+whereWorkflow+`))`, stmt.Uses("definitions_id"))

var sqlCancelReopening = stmt.Exec2[tenant.ID, string](`
DELETE FROM ingest.replays WHERE community_id = $1 AND act ->> 'kind' = $2`, stmt.Uses("replays_position"))

// Repeater repeats an act under the community lock. It does nothing if the act's target is gone.
type Repeater func(context.Context, *txn.Tx, journal.Act) error

// Repeaters returns the Repeater for each kind of act that a restore can queue.
func (r Replayer) Repeaters() map[journal.Kind]Repeater {
	return map[journal.Kind]Repeater{
		journal.Reopen: func(ctx context.Context, tx *txn.Tx, _ journal.Act) error {
			return communities.Unarchive(ctx, tx)
		},
		journal.Archive:      stayArchived,
		journal.Restrict:     restrict,
		journal.BlockNetwork: blockNetwork,
		journal.ChangeSignIn: func(context.Context, *txn.Tx, journal.Act) error { return nil }, // it needs a secret

		journal.Erase: onKey(func(ctx context.Context, tx *txn.Tx, _ journal.Act, key nostr.PubKey) error {
			return r.PersonalData.RepeatErasure(ctx, tx, key)
		}),
		journal.Vanish: onKey(func(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
			return r.PersonalData.RepeatVanishing(ctx, tx, key, a.Time())
		}),
		journal.Ban:        onCurrentKey(ban),
		journal.Suspend:    onCurrentKey(ban),
		journal.TimeOut:    onCurrentKey(timeOut),
		journal.Offboard:   onCurrentKey(offboard),
		journal.Deactivate: r.deactivate,
		journal.Replace:    onKey(banReplaced),
		journal.Remove:     onKey(remove),
		journal.Demote:     onKey(demote),

		journal.Unseat: onKey(unseat),
		journal.Lower: onKey(func(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
			return channel.RepeatDemotion(ctx, tx, a.Scope, key, channel.Role(a.Value))
		}),
		journal.Confine: func(ctx context.Context, tx *txn.Tx, a journal.Act) error {
			return channel.RepeatRestriction(ctx, tx, a.Target, a.Scope)
		},
		journal.DeleteChannel: onTarget(channel.RepeatDeletion),

		journal.Ungroup: onKey(func(ctx context.Context, tx *txn.Tx, a journal.Act, key nostr.PubKey) error {
			return groups.Remove(ctx, tx, a.Scope, [][]byte{key[:]})
		}),
		journal.Unlink: func(ctx context.Context, tx *txn.Tx, a journal.Act) error {
			return groups.RepeatUnlinking(ctx, tx, a.Target, a.Scope)
		},
		journal.DeleteGroup: onTarget(groups.RepeatDeletion),

		journal.RevokeAgent:  onKey(revokeAgent),
		journal.Unprompt:     agents.RepeatUnprompting,
		journal.RevokeToken:  revokeCredential,
		journal.SignOut:      revokeCredential,
		journal.RevokeInvite: onTarget(membership.RepeatRevocation),
		journal.RevokeCodes:  onTarget(revokeCodes),
		journal.DeleteBot: onKey(func(ctx context.Context, tx *txn.Tx, _ journal.Act, key nostr.PubKey) error {
			return bots.Delete(ctx, tx, key)
		}),

		journal.RevokeWebhook:   onWebhook(audit.WebhookRevoked, sqlDeleteWebhook),
		journal.RotateWebhook:   onWebhook(audit.WebhookRotated, sqlVoidWebhookSecret),
		journal.RotateWorkflow:  onWorkflow(sqlVoidWorkflowSecrets),
		journal.DeleteWorkflow:  onWorkflow(sqlExpireWorkflow),
		journal.DisableWorkflow: disableWorkflow,
		journal.PauseWorkflow:   disableWorkflow,
		journal.EditWorkflow:    disableWorkflow,
		journal.ChangeSecret:    disableWorkflow,

		journal.DeleteRepository: onTarget(repos.Trash),
		journal.MoveRepository:   onTarget(repos.Trash), // moving it would give the new channel access
		journal.Protect:          repos.RepeatProtection,
	}
}

func onTarget(repeat func(context.Context, *txn.Tx, string) error) Repeater {
	return func(ctx context.Context, tx *txn.Tx, a journal.Act) error { return repeat(ctx, tx, a.Target) }
}

func onWebhook(action audit.Action, statement func(tenant.ID, string) stmt.Command) Repeater {
	return func(ctx context.Context, tx *txn.Tx, a journal.Act) error {
		tx.Audit(action, audit.Object{Type: "webhook", ID: a.Target})
		return tx.Run(ctx, "change webhook", statement(tx.Community, a.Target))
	}
}

func onWorkflow(statement func(tenant.ID, string, string) stmt.Command) Repeater {
	return func(ctx context.Context, tx *txn.Tx, a journal.Act) error {
		return tx.Run(ctx, "change workflow", statement(tx.Community, a.Target, a.Scope))
	}
}

func disableWorkflow(ctx context.Context, tx *txn.Tx, a journal.Act) error {
	tx.Audit(audit.WorkflowDisabled, audit.Object{Type: "workflow", ID: a.Target}.In(a.Scope))
	return onWorkflow(sqlSuspendWorkflow)(ctx, tx, a)
}

// stayArchived keeps the community as the restore has left it.
func stayArchived(ctx context.Context, tx *txn.Tx, _ journal.Act) error {
	tx.Audit(audit.CommunityArchived, audit.Community())
	return tx.Run(ctx, "keep community archived", sqlCancelReopening(tx.Community, string(journal.Reopen)))
}

// restrict gives a setting the act's value, if that is stricter.
func restrict(ctx context.Context, tx *txn.Tx, a journal.Act) error {
	current, err := settings.Read(ctx, tx.Reader)
	if err != nil {
		return err
	}
	var values map[string]any
	if err := convert(current, &values); err != nil {
		return err
	}
	var change api.Settings // null leaves the setting as it is
	if err := convert(map[string]any{a.Target: a.Narrow(values[a.Target])}, &change); err != nil {
		return err
	}
	_, err = settings.Declare(ctx, tx, change)
	return err
}

// convert copies from into to, by their JSON.
func convert(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}

func blockNetwork(ctx context.Context, tx *txn.Tx, a journal.Act) error {
	network, err := netip.ParsePrefix(a.Target)
	if err != nil {
		return fmt.Errorf("read network: %w", err)
	}
	return moderation.RepeatBlock(ctx, tx, network, repeatedReason)
}

func revokeCredential(ctx context.Context, tx *txn.Tx, a journal.Act) error {
	return credential.RepeatRevocation(ctx, tx, a.Target, a.Kind == journal.SignOut)
}

// revokeCodes revokes all of a channel's invites, because the journal does not say which one was revoked.
func revokeCodes(ctx context.Context, tx *txn.Tx, h string) error {
	ch, err := channel.Read(ctx, tx.Reader, h)
	if err != nil || !ch.Exists {
		return err
	}
	tx.Audit(audit.InviteRevoked, audit.Channel(h))
	return tx.Run(ctx, "revoke channel invites", sqlDeleteCodes(tx.Community, ch.ID))
}
