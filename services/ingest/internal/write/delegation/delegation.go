// Package delegation declares everything that acts for a person, and revokes it (ADR 176).
//
// Each of these things already stops while its person has no access. Revoking it keeps it stopped if the person
// returns. A test fails until every column that can hold a key is in this list, or is known not to act.
package delegation

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Kind is one kind of thing that acts for a person.
type Kind struct {
	// Name is a plural noun for people to read.
	Name string
	// Columns lists the columns that hold the person's key or the thing's secret, as SCHEMA.TABLE.COLUMN.
	Columns []string

	revoke func(community tenant.ID, keys [][]byte) stmt.Command
}

var kinds = []Kind{
	{
		// API tokens, assistants' grants and the credentials of agents are rows of the same table as sessions.
		Name: "sessions and tokens", revoke: txn.EndCredentials,
		Columns: []string{
			"ingest.credentials.issuer", "ingest.credentials.secret_hash", "ingest.credentials.renewal_hash",
			"ingest.credentials.family_hash",
		},
	},
	{
		Name: "device logins", revoke: sqlDeleteDeviceLogins,
		Columns: []string{"ingest.device_logins.approver", "ingest.device_logins.device_hash"},
	},
	{
		Name: "invites", revoke: DeleteInvites,
		Columns: []string{"ingest.invites.created_by", "ingest.invites.code_hash"},
	},
	{
		Name: "channel invites", revoke: sqlDeleteChannelInvites,
		Columns: []string{"ingest.channel_invites.created_by", "ingest.channel_invites.code_hash"},
	},
	{
		// A ban can be lifted, so it only stops the other agents. Offboarding also calls RevokeAgents.
		Name: "agents", revoke: sqlDeleteProvisionalAgents,
		Columns: []string{"ingest.agents.owner", "ingest.credentials.agents", "ingest.hosted_agents.sealed_key"},
	},
	{
		Name: "prompts", revoke: sqlStopTurns,
		Columns: []string{"ingest.turns.asker", "ingest.turn_approvals.event"},
	},
	{
		Name: "workflows", revoke: sqlSuspendWorkflows,
		Columns: []string{
			"workflow.definitions.owner", "workflow.definitions.secret_hash", "workflow.definitions.signing_key",
			"workflow.secrets.value",
		},
	},
	{
		Name: "webhooks", revoke: SuspendWebhooks,
		Columns: []string{"workflow.webhooks.creator", "workflow.webhooks.secret_hash"},
	},
	{Name: "scheduled messages", revoke: sqlStopSends, Columns: []string{"ingest.scheduled_sends.pubkey"}},
	{Name: "push devices", revoke: sqlDeleteDevices, Columns: []string{"workflow.devices.pubkey"}},
	{Name: "email addresses", revoke: sqlSuspendEmail, Columns: []string{"workflow.email_addresses.pubkey"}},
}

// noSession is a value of made_by that names no session. It suspends a row until its person keeps it.
const noSession = `'removed'`

var sqlDeleteDeviceLogins = stmt.Exec2[tenant.ID, [][]byte](`
DELETE FROM ingest.device_logins WHERE community_id = $1 AND approver = ANY ($2::bytea[])`,
	stmt.ScansCommunity("device_logins"))

// DeleteInvites is the statement that deletes the invites that keys $2 have created in community $1.
var DeleteInvites = stmt.Exec2[tenant.ID, [][]byte](`
DELETE FROM ingest.invites
WHERE community_id = $1 AND public.whole_community(community_id) AND created_by = ANY ($2::bytea[])`,
	stmt.ScansCommunity("invites"))

var sqlDeleteChannelInvites = stmt.Exec2[tenant.ID, [][]byte](`
DELETE FROM ingest.channel_invites
WHERE community_id = $1 AND public.whole_community(community_id) AND created_by = ANY ($2::bytea[])`,
	stmt.ScansCommunity("channel_invites"))

var sqlDeleteProvisionalAgents = stmt.Exec2[tenant.ID, [][]byte](`
DELETE FROM ingest.agents WHERE owner = ANY ($2::bytea[]) AND community_id = $1 AND provisional`,
	stmt.Uses("agents_owner"))

// sqlStopTurns also expires the approvals that the turns have asked for, which can outlast their turns.
var sqlStopTurns = stmt.Exec2[tenant.ID, [][]byte](`
WITH approvals AS (
    UPDATE ingest.turn_approvals a SET expires_at = least(a.expires_at, public.confirmed_now())
    WHERE a.community_id = $1 AND a.status = 'pending' AND EXISTS (
        SELECT FROM ingest.turns_by_key($1, a.agent, a.prompt) AS t WHERE t.asker = ANY ($2::bytea[])))
UPDATE ingest.turns SET state = 'ending', notice = 'stopped', template = ''
WHERE asker = ANY ($2::bytea[]) AND community_id IS NOT DISTINCT FROM $1 AND state IS NOT DISTINCT FROM 'open'`,
	stmt.Uses("turn_approvals_pending", "turns_asker"))

// sqlSuspendWorkflows marks the versions and secrets too. Keeping a workflow then resumes no run of an earlier
// version, and its secrets must be set again.
var sqlSuspendWorkflows = stmt.Exec2[tenant.ID, [][]byte](`
WITH suspended AS (
    UPDATE workflow.definitions SET made_by = `+noSession+`
    WHERE community_id = $1 AND public.whole_community(community_id) AND owner = ANY ($2::bytea[])
    RETURNING key
), versions AS (
    UPDATE workflow.versions SET made_by = `+noSession+` WHERE definition = ANY (ARRAY(SELECT key FROM suspended))
)
UPDATE workflow.secrets SET made_by = `+noSession+` WHERE definition = ANY (ARRAY(SELECT key FROM suspended))`,
	stmt.ScansCommunity("definitions"), stmt.Uses("versions_pkey", "secrets_pkey"))

// SuspendWebhooks is the statement that suspends the webhooks that keys $2 have created in community $1.
var SuspendWebhooks = stmt.Exec2[tenant.ID, [][]byte](`
UPDATE workflow.webhooks SET made_by = `+noSession+`
WHERE community_id = $1 AND public.whole_community(community_id) AND creator = ANY ($2::bytea[])`,
	stmt.ScansCommunity("webhooks"))

// sqlStopSends also stops those of the keys' agents. Package later then tells the authors.
var sqlStopSends = stmt.Exec2[tenant.ID, [][]byte](`
UPDATE ingest.scheduled_sends SET release_at = 0, stopped_by = 'not_permitted'
WHERE community_id = $1 AND pubkey = ANY ($2::bytea[] || ARRAY(
    SELECT pubkey FROM ingest.agents WHERE owner = ANY ($2::bytea[]) AND community_id = $1))`,
	stmt.Uses("scheduled_sends_pkey", "agents_owner"))

var sqlDeleteDevices = stmt.Exec2[tenant.ID, [][]byte](`
DELETE FROM workflow.devices WHERE pubkey = ANY ($2::bytea[]) AND community_id = $1`, stmt.Uses("devices_user"))

var sqlSuspendEmail = stmt.Exec2[tenant.ID, [][]byte](`
UPDATE workflow.email_addresses SET made_by = ` + noSession + ` WHERE pubkey = ANY ($2::bytea[]) AND community_id = $1`)

// sqlUnrevokedAgents includes the agents that a session of owner $2 has attested and that have never connected.
// A moderator can have made a revoked agent a member again.
var sqlUnrevokedAgents = stmt.Query2[tenant.ID, nostr.PubKey, nostr.PubKey](`
SELECT q.agent FROM (
    SELECT a.pubkey FROM ingest.agents a WHERE a.owner = $2 AND a.community_id = $1
    UNION
    SELECT unnest(t.agents) FROM ingest.credentials t WHERE t.issuer = $2 AND t.community_id = $1
) AS q (agent)
WHERE NOT EXISTS (SELECT FROM ingest.revoked_agents_by_key($1, $2, q.agent))
    OR `+access.Owns("$1", "$2", "q.agent")+` AND `+access.StoredRole("$1", "q.agent")+` <> ''
ORDER BY q.agent`, stmt.Uses("agents_owner", "credentials_issuer"))

// Kinds returns the list. The caller must not modify a Kind's Columns.
func Kinds() []Kind { return slices.Clone(kinds) }

// Revoke deletes or suspends all that acts for the keys, except agents that have signed their attestations. It
// requires the community lock, and closes no connections.
func Revoke(ctx context.Context, tx *txn.Tx, keys ...nostr.PubKey) error {
	list := nostr.ByteSlices(keys)
	b := &pgx.Batch{}
	for _, kind := range kinds {
		kind.revoke(tx.Community, list).Queue(b)
	}
	if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("revoke delegations: %w", err)
	}
	return nil
}

// Interrupt ends what a key has begun and what cannot wait for its return: the devices that it has approved and that
// have not signed in yet, its scheduled messages and its prompts. It requires the community lock.
func Interrupt(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	keys := [][]byte{key[:]}
	if err := tx.Run(ctx, "end device logins", sqlDeleteDeviceLogins(tx.Community, keys)); err != nil {
		return err
	}
	if err := tx.Run(ctx, "stop scheduled messages", sqlStopSends(tx.Community, keys)); err != nil {
		return err
	}
	return tx.Run(ctx, "stop prompts", sqlStopTurns(tx.Community, keys))
}

// RevokeAgents adds all of an owner's agents to tx.Effects.RevokedAgents, which revokes them permanently. It must
// precede Revoke, which forgets the provisional agents.
func RevokeAgents(ctx context.Context, tx *txn.Tx, owner nostr.PubKey) error {
	keys, err := sqlUnrevokedAgents(tx.Community, owner).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("list agents: %w", err)
	}
	for _, key := range keys {
		if agent := (txn.Agent{Key: key, Owner: owner}); !slices.Contains(tx.Effects.RevokedAgents, agent) {
			tx.Effects.RevokedAgents = append(tx.Effects.RevokedAgents, agent)
		}
	}
	return nil
}

// sqlMove gives what key $2 has delegated to key $3. The rows of ended sessions move too, because the tokens, agents,
// workflows and webhooks that those have made depend on them.
var sqlMove = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`
WITH credentials AS (
    UPDATE ingest.credentials SET issuer = `+moved("issuer")+`, issued_by = `+moved("issued_by")+`
    WHERE community_id = $1 AND public.whole_community(community_id)
        AND array_position(ARRAY[issuer, issued_by], $2) > 0
), webhooks AS (
    UPDATE workflow.webhooks SET creator = `+moved("creator")+`, issued_by = `+moved("issued_by")+`
    WHERE community_id = $1 AND public.whole_community(community_id)
        AND array_position(ARRAY[creator, issued_by], $2) > 0
)
UPDATE workflow.definitions
SET owner = `+moved("owner")+`, issued_by = `+moved("issued_by")+`, forwards_for = `+moved("forwards_for")+`,
    coauthors = array_replace(coauthors, $2, $3)
WHERE community_id = $1 AND public.whole_community(community_id)
    AND array_position(ARRAY[owner, issued_by, forwards_for] || coauthors, $2) > 0`,
	stmt.ScansCommunity("credentials"), stmt.ScansCommunity("webhooks"), stmt.ScansCommunity("definitions"))

func moved(column string) string {
	return `CASE ` + column + ` WHEN $2::bytea THEN $3::bytea ELSE ` + column + ` END`
}

var sqlMoveSubscriber = stmt.Exec3[tenant.ID, nostr.PubKey, nostr.PubKey](`SELECT workflow.move_subscriber($1, $2, $3)`)

// Move gives a key's tokens, workflows, webhooks and email notifications to another key of the same person, without
// stopping them. The first key must have no session left. It requires the community lock.
func Move(ctx context.Context, tx *txn.Tx, from, to nostr.PubKey) error {
	if err := tx.Run(ctx, "move notifications", sqlMoveSubscriber(tx.Community, from, to)); err != nil {
		return err
	}
	return tx.Run(ctx, "move delegations", sqlMove(tx.Community, from, to))
}
