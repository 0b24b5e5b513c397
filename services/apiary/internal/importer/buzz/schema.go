package buzz

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// accessTables decide who may read or write what. Each lists the columns whose meaning is known, whether or
// not the import reads them. Any other column may be a restriction.
//
// The import checks columns instead of Buzz's schema version. Buzz adds several migrations a week,
// so a fixed version would refuse every installation that is kept up to date. Accepting every
// version could silently drop a new access rule, such as the revocation of invites. The import
// therefore stops at an unknown column or enumeration value in these tables. It also stops at an
// unknown table that has rows for the community and can refer to a community, channel, user, event
// or file. --buzz.ignore overrides that for one name. The check cannot see a rule that changes only
// Buzz's code or configuration.
var accessTables = map[string]string{
	"communities": `id host signing_key icon created_at archived_at deletion_state deletion_fence_generation
		deleted_at requires_nip_fi policy_generation artifact_policy_modified_at require_relay_membership
		nip_fi_allowlist_enabled`,
	"community_nip_fi_issuers": `community_id issuer created_at access_generation`,
	"relay_members":            `community_id pubkey role added_by created_at updated_at auto_join_pending grants`,
	"relay_invites": `community_id id token_hash role max_uses use_count expires_at created_by created_at
		revoked_at legacy_admission`,
	"community_bans": `community_id pubkey banned ban_expires_at ban_reason muted_until mute_reason actor_pubkey
		created_at updated_at access_generation`,
	"users": `community_id pubkey nip05_handle display_name avatar_url about agent_type capabilities okta_user_id
		created_at updated_at deactivated_at metadata_event_id agent_owner_pubkey channel_add_policy`,
	"user_deletion_fences": `id pubkey scope_community_id request_id source_owner_pubkey blocked_at`,
	"archived_identities":  `community_id pubkey consent_path actor reason replaced_by request_event_id archived_at`,
	"channels": `community_id id name channel_type visibility description canvas created_by created_at updated_at
		archived_at deleted_at nip29_group_id topic_required max_members topic topic_set_by topic_set_at purpose
		purpose_set_by purpose_set_at participant_hash ttl_seconds ttl_deadline labels join_role unlisted auto_join
		admin_adds mentionable handle unarchived_at artifact_access_modified_at artifact_listed_access_lost_at
		artifact_open_access_lost_at artifact_member_access_lost_at`,
	"channel_members": `community_id channel_id pubkey role joined_at invited_by removed_at removed_by hidden_at
		sync_modified_at auto_join_token auto_join_version unhidden_at member_since`,
	"events": `community_id id pubkey created_at kind tags content search_tsv sig received_at channel_id deleted_at
		d_tag not_before delivered_at`,
	"workflows": `community_id id name owner_pubkey channel_id definition definition_hash status enabled created_at
		updated_at`,
	"git_repo_names":     `community_id repo_id owner_pubkey created_at authority_version channel_id manifest`,
	"media_uploaders":    `community_id sha256 pubkey`,
	"media_publications": `community_id sha256`,
	"scheduled_sends": `community_id author schedule_id generation state reason not_before claimed_until instruction_id
		instruction_created_at instruction_stored channel_id issuer iat_secs iat_nanos admitted_at_secs admitted_at_nanos
		owner owner_provenance virtual_grant_generation ended_at status_id status_created_at`,
}

// knownValues holds the values whose meaning is known, for the columns that have a fixed set.
var knownValues = map[string]string{
	"relay_members.role":    "owner admin member",
	"relay_invites.role":    "member",
	"channels.channel_type": "stream forum dm workflow system group",
	"channels.visibility":   "open private",
	"channels.join_role":    "member guest",
	"channel_members.role":  "owner admin member guest bot writer",
}

// otherTables restrict nothing beyond what accessTables show. They hold logs, queues, derived data, grants that
// do not carry over, and the progress of bans and deletions. The guide covers pubkey_allowlist. The tables of NIP-FI
// matter only in a community that findCommunity refuses, and audit_log also holds the rules that readGitRules reads.
var otherTables = strings.Fields(`
	_operator_global_tables _sqlx_migrations agent_grant_admissions api_tokens artifact_heads artifact_revisions
	artifact_sync_pending audit_log backfill_audit backfills channel_heads channel_import_event_map
	channel_import_jobs community_auth_upgrades community_deletion_approvals community_deletion_checkpoints
	community_deletion_executor_heartbeats community_deletion_manifest_keys community_deletion_requests
	community_serving_write_leases delivery_log entity_deletion_approvals entity_deletion_executor_heartbeats
	entity_deletion_media_files entity_deletion_requests entity_deletion_stage_history event_mentions git_grants
	join_policy_acceptances media_backfill_requests moderation_actions moderation_reports nip_fi_command_replays
	nip_fi_disconnects nip_fi_profile_heads nip_fi_virtual_grants nip_fi_virtual_replays operator_listener_outbox
	operator_listener_pubkeys operator_listener_threads outbox parameterized_event_watermarks personal_read_accounts
	personal_read_frontiers product_feedback pubkey_allowlist push_gateway_challenges push_gateway_delegations
	push_gateway_delivery_auth_replays push_gateway_delivery_request_replays push_gateway_endpoint_quotas
	push_gateway_installations push_leases push_match_queue push_wake_outbox rate_limit_violations reactions
	relay_admin_actions relay_admin_outbox relay_operator_audit relay_operators replica_heartbeat
	scheduled_workflow_fires search_backfill search_index_generations search_outbox storage_accounting_snapshots
	storage_taxonomy_sweeps storage_usage_history subscriptions thread_heads thread_metadata user_mentions
	user_mentions_activation workflow_approvals workflow_runs`)

// reference matches the name or type of a column by which a row can refer to a community, a channel, a user,
// an event or a file. A table without one cannot single any of them out.
var reference = regexp.MustCompile(`uuid|bytea|json|community|communities|host|channel|key|user|member|actor|` +
	`author|owner|subject|target|event|kind|sha256|hash|repo`)

// schema holds the type of each column of each of Buzz's tables.
type schema map[string]map[string]string

// has reports whether a table, or a column in the form TABLE.COLUMN, exists.
func (s schema) has(name string) bool {
	table, column, isColumn := strings.Cut(name, ".")
	return s[table] != nil && (!isColumn || s[table][column] != "")
}

// or returns a column in the form TABLE.COLUMN if it exists, and otherwise an SQL expression for what applied
// before Buzz added it.
func (s schema) or(column, earlier string) string {
	if s.has(column) {
		return column
	}
	return earlier
}

// readSchema reads the tables next to communities. Unlike information_schema, the catalog also shows those that
// the role may not read.
func (im *copier) readSchema(ctx context.Context) error {
	im.schema = schema{}
	var table, column, columnType string
	rows, _ := im.tx.Query(ctx, `
SELECT c.relname::text, a.attname::text, format_type(a.atttypid, NULL)
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid
WHERE c.relnamespace = (SELECT relnamespace FROM pg_catalog.pg_class WHERE oid = to_regclass('communities'))
    AND c.relkind IN ('r', 'p', 'f') AND NOT c.relispartition AND a.attnum > 0 AND NOT a.attisdropped`)
	if _, err := pgx.ForEachRow(rows, []any{&table, &column, &columnType}, func() error {
		if im.schema[table] == nil {
			im.schema[table] = map[string]string{}
		}
		im.schema[table][column] = columnType
		return nil
	}); err != nil {
		return fmt.Errorf("read Buzz's schema: %w", err)
	}
	if !im.schema.has("communities.deletion_state") {
		return command.Usagef("found no Buzz schema of August 2026 or later; check --buzz.postgres-url, or upgrade Buzz")
	}
	if !im.schema.has("_sqlx_migrations") { // Buzz can also apply its schema in one step
		return nil
	}
	var failed *int64
	err := im.tx.QueryRow(ctx, `SELECT min(version) FROM _sqlx_migrations WHERE NOT success`).Scan(&failed)
	if err != nil {
		return fmt.Errorf("read Buzz's migrations: %w", err)
	}
	if failed != nil {
		return fmt.Errorf("migration %d of Buzz's database is incomplete; finish it first", *failed)
	}
	return nil
}

// checkSchema fails if the community has data that the import does not know and that could restrict access. It
// notes other unknown data for the report.
func (im *copier) checkSchema(ctx context.Context) error {
	var restricting []string
	for _, table := range slices.Sorted(maps.Keys(im.schema)) {
		names, mayRestrict, err := im.unknownIn(ctx, table)
		if err != nil {
			return fmt.Errorf("read Buzz's table %s: %w", table, err)
		}
		for _, name := range names {
			if mayRestrict && !slices.Contains(im.Buzz.Ignore, name) {
				restricting = append(restricting, name)
			} else {
				im.state.unknown = append(im.state.unknown, name)
			}
		}
	}
	if len(restricting) > 0 {
		return command.Usagef("Buzz's database has data that this release does not know, and that could restrict "+
			"access: %s; upgrade Apiary, or name what you know to restrict nothing in --buzz.ignore",
			strings.Join(restricting, ", "))
	}
	return nil
}

// unknownIn returns what the import does not know about a table: TABLE if it is unknown and has rows for the
// community, or else each unknown TABLE.COLUMN and TABLE.COLUMN=VALUE.
func (im *copier) unknownIn(ctx context.Context, table string) (names []string, mayRestrict bool, err error) {
	known, decides := accessTables[table]
	switch {
	case decides:
		names, err = im.unknownColumns(ctx, table, strings.Fields(known))
		return names, true, err
	case slices.Contains(otherTables, table):
		return nil, false, nil
	}
	for column, columnType := range im.schema[table] {
		mayRestrict = mayRestrict || reference.MatchString(column+" "+columnType)
	}
	// A row without a community may apply to all.
	community := "NULL"
	if im.schema[table]["community_id"] == "uuid" {
		community = "community_id"
	}
	var used bool
	err = im.tx.QueryRow(ctx, fmt.Sprintf(`SELECT EXISTS (SELECT FROM %s WHERE (%s = $1::uuid) IS NOT FALSE)`,
		pgx.Identifier{table}.Sanitize(), community), im.id).Scan(&used)
	if used {
		names = append(names, table)
	}
	return names, mayRestrict, err
}

func (im *copier) unknownColumns(ctx context.Context, table string, known []string) (names []string, err error) {
	for _, column := range slices.Sorted(maps.Keys(im.schema[table])) {
		name := table + "." + column
		if !slices.Contains(known, column) {
			names = append(names, name)
		}
		if knownValues[name] == "" {
			continue
		}
		var value string
		query := fmt.Sprintf(`SELECT DISTINCT %s::text FROM %s WHERE community_id = $1 ORDER BY 1`, column, table)
		if err := im.each(ctx, column, query, []any{&value}, func() error {
			if !slices.Contains(strings.Fields(knownValues[name]), value) {
				names = append(names, name+"="+value)
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return names, nil
}
