package write_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/delegation"
)

// inertColumns lists, by reason, the binary columns that hold nothing that acts for a person. An entry is a
// schema, a table, or a table followed by some of its columns. Name the columns of a table that grants anything.
var inertColumns = map[string][]string{
	"records what has happened": {
		"audit", "commitlog", "search", "ingest.events", "ingest.held_events", "ingest.imported_records",
		"ingest.addresses", "ingest.tombstones", "ingest.address_tombstones", "ingest.vanished", "ingest.reactions",
		"ingest.replies", "ingest.reply_counts", "ingest.commands", "ingest.attachments", "ingest.channel_files",
		"ingest.names", "ingest.read_positions", "ingest.key_notices", "ingest.admissions", "ingest.huddles",
		"ingest.erasures", "ingest.reported", "ingest.channels deleted_by", "media.repositories orphaned_by",
		"ingest.community_deletions", "ingest.used_auth_events", "ingest.used_operator_auth_events",
		"media.blobs", "media.uploads", "media.key_usage", "media.blocked", "media.packs",
		"media.waiting_objects", "media.waiting_usage", "media.pushed_bytes",
		"workflow.skips", "workflow.webhook_deliveries", "workflow.webhook_threads", "ingest.message_requests",
		"ingest.member_notifications", "ingest.group_syncs last_key", "ingest.people moved_to",
	},
	"only takes access away": {
		"ingest.banned_pubkeys", "ingest.timeouts", "ingest.banned_events", "ingest.decided_reports",
		"ingest.report_decisions", "ingest.blocked_networks", "ingest.moderation_actions", "ingest.revoked_agents",
		"ingest.archived_identities", "ingest.leases", "ingest.invites suspended_for",
		"ingest.channel_invites suspended_for",
	},
	"is a membership or a role, which a ban removes or stops and its end restores": {
		"ingest.community_members pubkey", "ingest.channel_members pubkey added_by", "ingest.huddle_peers pubkey",
		"ingest.group_members pubkey added_by", "ingest.group_grants pubkey", "ingest.group_syncs pubkeys",
		"ingest.hidden_members pubkey added_by", "ingest.hosted_agents prompters",
		"media.repositories owner former_owners",
	},
	"is the person's identity, whose sign-in offboarding ends": {
		"ingest.people pubkey escrowed_key refresh_token", "ingest.verified_emails email_hash pubkey",
	},
	"belongs to the community or the relay, whoever set it up": {
		"ingest.communities index_salt last_listed operator_key", "ingest.relay_keys", "ingest.escrow_secrets",
		"ingest.operator_keys", "public.apiary_retired_service_keys",
		"ingest.channels created_by source_creator participants last_listed", "ingest.group_channels created_by",
		"ingest.identity_providers client_secret exempt_key groups_set_by test_answer", "ingest.scim_members added_by",
		"media.repositories announcement pusher state_key", "ingest.bots pubkey sealed_key",
	},
	"names who received a bot's secret, which outlives them": {
		"ingest.credentials issued_by", "workflow.webhooks issued_by", "workflow.definitions issued_by",
	},
	"stops a bot's workflow while the person cannot read its private channel": {
		"workflow.definitions forwards_for coauthors",
	},
	"is void once its approver has lost their role": {"ingest.transfer_approvals pubkey approver successor"},
	"needs the person's own access, a push device or an email address": {
		"ingest.reminders", "workflow.subscribers pubkey", "workflow.email_codes requester mailbox pubkey",
		"workflow.digest_items pubkey message",
	},
	"describes or depends on something in the list": {
		"ingest.scheduled_sends d",
		"ingest.agents pubkey", "ingest.device_logins recipient", "ingest.hosted_agents pubkey",
		"ingest.turns agent prompt thread chain callers reply person", "ingest.turn_approvals ref agent prompt id",
		"workflow.definitions version", "workflow.versions version", "workflow.webhooks last_delivery",
		"workflow.runs version author payload_hash person", "workflow.approvals ref decided_by excluded",
	},
}

func isInert(column string) bool {
	for _, entries := range inertColumns {
		for _, entry := range entries {
			fields := strings.Fields(entry)
			rest, ok := strings.CutPrefix(column, fields[0]+".")
			if ok && (len(fields) == 1 || slices.Contains(fields[1:], rest)) {
				return true
			}
		}
	}
	return false
}

// Keys and hashes of secrets are stored as bytea, so anything new that acts for a person adds such a column.
func TestDelegationKinds_CoverTheSchema(t *testing.T) {
	rows, _ := pgtest.New(t).Query(t.Context(), `
		SELECT c.relnamespace::regnamespace || '.' || c.relname || '.' || a.attname
		FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid AND c.relkind = 'r'
		WHERE a.atttypid IN ('bytea'::regtype, 'bytea[]'::regtype) AND c.relname NOT LIKE 'river\_%'
			AND c.relnamespace <> 'pg_catalog'::regnamespace`)
	columns, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	var declared []string
	for _, kind := range delegation.Kinds() {
		declared = append(declared, kind.Columns...)
	}
	require.ElementsMatch(t, declared, slices.DeleteFunc(columns, isInert),
		"if a new column holds something that acts for a person, revoke it in package delegation; "+
			"otherwise, add it to inertColumns")
}
