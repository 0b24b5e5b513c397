package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/schema"
)

// oldestSchema is the oldest schema whose rows can be loaded unchanged. Columns are matched by
// name, so migrations that add tables or columns with defaults do not affect it. Raise it with a
// migration that drops or renames an archived column, or that rewrites rows.
const oldestSchema = schema.BaselineVersion

// objectKey is the column that refers to the object store. It is archived first, and without the
// prefix that holds the community ID.
const objectKey = "object_key"

// table describes how to copy a community's rows.
type table struct {
	name string
	// key is the column that holds the community ID, if there is one.
	key string
	// where selects the rows of community $1. The default compares key.
	where string
	// order, if set, sorts the rows, for a table whose IDs are omitted but whose order matters.
	order string
	// omit lists the columns that take their default values in a restore.
	omit []string
	// session lists columns that an archive omits too, because they would be stale. A move copies them.
	session []string
	// lingers is set if rows outlive a deleted community, so reading back must ignore older rows.
	lingers bool
}

const (
	communityID      = "community_id"
	communitiesTable = "ingest.communities"
	auditRecords     = "commitlog.audit_records"
	ofDefinition     = `definition IN (SELECT key FROM workflow.definitions
    WHERE community_id = $1 AND public.whole_community(community_id))`
	ofWebhook = `webhook IN (SELECT id FROM workflow.webhooks
    WHERE community_id = $1 AND public.whole_community(community_id))`
)

// eventRows bounds seq, so that Postgres can read the events in the order in which they are stored.
var eventRows = table{name: eventsTable, key: communityID, where: `community_id = $1 AND seq >= 0`}

// tables lists referenced tables before those that refer to them. TestTables_CoverSchema gives the
// reason for each table that is left out.
var tables = slices.Concat(
	[]table{
		{name: communitiesTable, key: "id", omit: []string{"retention_started_at"}},
		{name: "media.communities", key: "id"},
		{name: "ingest.channels", key: communityID, omit: []string{"acl_version", "member_count"}},
		{name: "ingest.huddles", key: communityID}, // so that a restore publishes their ends
		eventRows,
		{name: "commitlog.heads", key: communityID, omit: []string{"history"}},
		{name: "commitlog.cursors", key: communityID, omit: []string{"moved_by", "moved_at"}},
		{name: "commitlog.entries", key: communityID},
		{name: "commitlog.gaps", key: communityID, where: `community_id = $1 AND community_id <> 0`},
		{name: auditRecords, key: communityID, where: `community_id = $1`, order: "id", omit: []string{"id"}, lingers: true},
	},
	inSchema("ingest", "community_members", "invites", "agents", "revoked_agents",
		"channel_members", "channel_invites", "deleted_channels", "read_positions",
		"key_notices", "verified_emails", "transfer_approvals", "held_events", "names", "huddle_chats",
		"addresses", "tombstones", "address_tombstones", "vanished", "imported_records",
		"reactions", "replies", "reply_counts", "reminders", "commands", "attachments", "channel_files",
		"banned_pubkeys", "timeouts", "archived_identities", "banned_events", "decided_reports", "report_decisions",
		"allowed_kinds", "blocked_networks", "moderation_actions", "used_auth_events"),
	[]table{
		{name: "ingest.credentials", key: communityID, session: []string{"signed_in", "renewal_hash"}},
		{name: "ingest.identity_providers", key: communityID, omit: []string{"test_answer"}},
		// A restore ends every lease, because accounts may have been disabled since the backup. Using a
		// refresh token from a backup could also end the session that the original relay still holds.
		{name: "ingest.people", key: communityID, session: []string{"refresh_token", "renew_at", "sid"}},
		{name: "ingest.leases", key: communityID, session: []string{"until"}},
		{name: "ingest.groups", key: communityID, omit: []string{"member_count", "scim_count"}},
	},
	inSchema("ingest", "group_members", "group_channels", "group_grants", "group_syncs", "scim_members"),
	inSchema("ingest", "hosted_agents", "prompt_cursors", "turns", "turn_approvals"),
	inSchema("audit", "logs", "checkpoints", "blocks"),
	inSchema("media", "blobs", "uploads", "key_usage", "blocked", "repositories", "packs"),
	inSchema("workflow", "definitions", "webhooks"),
	inSchema("workflow", "notification_settings", "subscribers", "devices", "email_addresses"),
	[]table{
		{name: "workflow.webhook_deliveries", where: ofWebhook},
		{name: "workflow.webhook_threads", where: ofWebhook},
		{name: "workflow.versions", where: ofDefinition},
		{name: "workflow.secrets", where: ofDefinition},
		{name: "workflow.skips", where: ofDefinition},
		{name: "workflow.runs", key: communityID, where: ofDefinition},
		{name: "workflow.approvals", where: `run_id IN (SELECT id FROM workflow.runs WHERE ` + ofDefinition + `)`},
		{
			// A restored job runs immediately, and snoozes if its run is still waiting.
			name: "workflow.river_job", omit: []string{"id", "state", "scheduled_at"}, lingers: true,
			where: `finalized_at IS NULL AND (SELECT community_id FROM workflow.runs WHERE id = (args ->> 'run')::uuid) = $1`,
		},
		{name: "commitlog.purges", key: communityID, omit: []string{"id", "available_at"}},
	},
)

// sequences lists the sources of the IDs that a restore preserves. They must not issue those IDs
// again, or a new channel would inherit the events and repositories of a deleted one.
var sequences = []string{"ingest.channels_id_seq", "ingest.moderation_actions_id_seq"}

// consumers lists the commit log consumers that an archive can refer to.
var consumers = []string{"audit", "media", "search", "workflow"}

func inSchema(prefix string, names ...string) (list []table) {
	for _, name := range names {
		list = append(list, table{name: prefix + "." + name, key: communityID})
	}
	return list
}

// signIn lists the tables whose values are encrypted for one community's UUID, and those that refer to them.
var signIn = []string{
	"ingest.identity_providers", "ingest.people", "ingest.scim_members",
	"ingest.hosted_agents", "ingest.turns", "ingest.turn_approvals",
}

// exclusive reports whether only one copy of a community may have the table's rows.
func (t table) exclusive() bool {
	return strings.HasPrefix(t.name, "workflow.") || strings.HasPrefix(t.name, "audit.") || t.name == auditRecords ||
		slices.Contains(signIn, t.name)
}

func (t table) columns(ctx context.Context, tx pgx.Tx) (names []string, err error) {
	const sql = `
SELECT array_agg(attname::text ORDER BY attname <> $3, attnum) FROM pg_attribute
WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped AND attname <> ALL ($2::text[])`
	err = tx.QueryRow(ctx, sql, t.name, slices.Concat([]string{t.key}, t.omit, t.session), objectKey).Scan(&names)
	return names, err
}

// checkColumns rejects an archive's columns if they would set values that a restore must choose,
// such as the prefix of an object key.
func (t table) checkColumns(ctx context.Context, tx pgx.Tx, columns []string) error {
	allowed, err := t.columns(ctx, tx)
	if err != nil {
		return fmt.Errorf("list columns of %s: %w", t.name, err)
	}
	for i, name := range columns {
		if !slices.Contains(allowed, name) || name == objectKey && i > 0 {
			return corrupt(fmt.Errorf("unexpected columns %q in %s", columns, t.name))
		}
	}
	return nil
}

// condition selects the rows of community $1.
func (t table) condition() string { return cmp.Or(t.where, t.key+" = $1 AND "+t.everyRow()) }

// everyRow is a condition that all rows meet, and that implies the predicate of the table's key.
func (t table) everyRow() string {
	if t.key == "" {
		return "true"
	}
	return "public.whole_community(" + t.key + ")"
}

// of returns the condition that selects a community's rows. It has no parameters, which COPY lacks.
func (t table) of(c Community) string {
	return strings.ReplaceAll(t.condition(), "$1", strconv.FormatInt(int64(c.ID), 10))
}

// filter returns the part of t that meets a condition.
func (t table) filter(condition string) table {
	t.where = "(" + t.condition() + ") AND " + condition
	return t
}

// dump writes a community's rows to w, one per call.
func (t table) dump(ctx context.Context, tx pgx.Tx, c Community, columns []string, w io.Writer) error {
	list := quote(columns)
	if columns[0] == objectKey {
		list[0] = fmt.Sprintf("substr(%s, %d)", objectKey, len(c.objectPrefix())+1)
	}
	where := t.of(c)
	if t.order != "" {
		where += " ORDER BY " + t.order
	}
	sql := fmt.Sprintf("COPY (SELECT %s FROM %s WHERE %s) TO STDOUT", strings.Join(list, ", "), t.name, where)
	if _, err := tx.Conn().PgConn().CopyTo(ctx, w, sql); err != nil {
		return fmt.Errorf("copy %s: %w", t.name, err)
	}
	return nil
}

// load inserts rows that dump wrote, for a community with another ID.
func (t table) load(ctx context.Context, tx pgx.Tx, c Community, columns []string, rows []byte) error {
	// COPY would accept it as the start of a row, which could then name any community.
	if bytes.ContainsRune(rows, '\r') {
		return corrupt(errors.New("a row has an unescaped carriage return"))
	}
	list := quote(columns)
	prefix := ""
	if t.key != "" {
		list = slices.Insert(list, 0, t.key)
		prefix = fmt.Sprintf("%d\t", c.ID)
	}
	if columns[0] == objectKey {
		prefix += c.objectPrefix()
	}
	var buf bytes.Buffer
	for row := range bytes.Lines(rows) {
		buf.WriteString(prefix)
		buf.Write(row)
	}
	_, err := tx.Conn().PgConn().CopyFrom(ctx, &buf,
		fmt.Sprintf("COPY %s (%s) FROM STDIN", t.name, strings.Join(list, ", ")))
	return err
}

func quote(columns []string) (quoted []string) {
	for _, name := range columns {
		quoted = append(quoted, pgx.Identifier{name}.Sanitize())
	}
	return quoted
}
