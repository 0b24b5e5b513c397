package schema

// CommunityID is the column that holds the community in most tables.
const CommunityID = "community_id"

// Table says what happens to a table's rows when their community is backed up, moved or deleted.
// With only a Name, the rows are copied, ingest purges them, and the table needs the trigger
// commitlog.fence. Each exception gives its reason.
type Table struct {
	// Name includes the schema.
	Name string
	// Key is the column that holds the community's ID, or empty if there is none.
	Key string

	// NoBackup says why backups and moves leave the rows out.
	NoBackup string
	// NoPurge says why ingest does not delete the rows of a deleted community in batches.
	NoPurge string
	// NoFence says why a move loses no write to a table that it copies, although the table has no fence.
	NoFence string

	// Where selects the rows of community $1 to copy. The default compares Key.
	Where string
	// Order, if set, sorts the copied rows, for a table whose IDs are omitted but whose order matters.
	Order string
	// Omit lists the columns that take their default values in a copy.
	Omit []string
	// Session lists columns that a backup omits too, because they would be stale. A move copies them.
	Session []string
	// Lingers is set if rows outlive a deleted community, so reading a copy back must ignore older rows.
	Lingers bool
}

// Tables returns every table, each after those that it refers to. Copies follow this order, and
// purges the reverse. The caller must not modify the slices in a Table.
func Tables() []Table {
	list := make([]Table, len(tables))
	for i, t := range tables {
		switch t.Key {
		case "":
			t.Key = CommunityID
		case noKey:
			t.Key = ""
		}
		list[i] = t
	}
	return list
}

// noKey is the Key of a table without a community. In tables, the default is CommunityID.
const noKey = "-"

// Reasons that several tables share.
const (
	rebuilt     = "rebuilt from the events"
	inManifest  = "stored in the archive's manifest"
	ofDatabase  = "describes this database"
	ofStore     = "describes objects that nothing refers to"
	ofReplicas  = "coordinates running replicas"
	shortLived  = "expires within minutes"
	lateOrTwice = "would be sent late or twice"

	byService   = "its service deletes the rows when it receives the commitlog.Purge"
	withParent  = "deleted with the row that it refers to"
	byRequest   = "deleted when the commitlog.Purge is requested or acknowledged"
	byCollector = "deleted with the objects, which outlive their community"
	relayWide   = "belongs to no community"

	underLock  = "written under the community lock, apart from pruning and the times of sweeps and token use"
	withFenced = "written together with a fenced row"
	withCursor = "written together with a cursor, apart from access records"
	harmless   = "a lost write does no harm"
)

const (
	ofDefinition = `definition IN (SELECT key FROM workflow.definitions
    WHERE community_id = $1 AND public.whole_community(community_id))`
	ofWebhook = `webhook IN (SELECT id FROM workflow.webhooks
    WHERE community_id = $1 AND public.whole_community(community_id))`
)

var tables = []Table{
	// Communities and their logs.
	{
		Name: "ingest.communities", Key: "id", NoPurge: "deleted last", NoFence: underLock,
		// A declaration belongs to the installation, and a copy must not point to another one's.
		Omit: []string{"retention_started_at", "declared", "declared_in", "conversation_count"},
	},
	{Name: "ingest.community_hosts", NoBackup: inManifest, NoPurge: "the hosts stay reserved"},
	{Name: "ingest.community_deletions", NoBackup: "refers to deleted data", NoPurge: "reports the deletion"},
	{Name: "media.communities", Key: "id", NoPurge: byService, NoFence: withFenced},
	{Name: "ingest.channels", NoFence: underLock, Omit: []string{"acl_version", "member_count"}},
	{Name: "ingest.huddles", NoFence: underLock}, // copied so that a restore publishes their ends
	{Name: "ingest.huddle_peers", NoBackup: shortLived},
	// The bound on seq lets Postgres read the events in the order in which they are stored.
	{Name: "ingest.events", NoFence: underLock, Where: `community_id = $1 AND seq >= 0`},
	{Name: "ingest.event_tags", NoBackup: rebuilt, NoPurge: withParent},
	{Name: "commitlog.consumers", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "commitlog.heads", NoPurge: withParent, Omit: []string{"history"}},
	{Name: "commitlog.histories", NoBackup: "only serves live delivery", NoPurge: withParent},
	{Name: "commitlog.cursors", NoPurge: withParent, Omit: []string{"moved_by", "moved_at"}},
	{Name: "commitlog.entries", NoFence: underLock},
	{Name: "commitlog.gaps", NoPurge: byRequest, NoFence: harmless, Where: `community_id = $1 AND community_id <> 0`},
	{Name: "commitlog.dead_letters", NoBackup: "cannot be processed", NoPurge: byRequest},
	{
		Name: "commitlog.audit_records", NoPurge: "audit consumes the rows",
		Where: `community_id = $1`, Order: "id", Omit: []string{"id"}, Lingers: true,
	},
	// A copy writes its records again, because it can have another object store.
	{Name: "commitlog.journal", NoPurge: byService, NoFence: withFenced, Omit: []string{"stored"}},
	{Name: "ingest.replays", NoFence: underLock},

	// Members.
	{Name: "ingest.community_members", NoFence: underLock},
	{Name: "ingest.admissions", NoFence: underLock},
	{Name: "ingest.invites", NoFence: underLock},
	{Name: "ingest.agents", NoFence: underLock},
	{Name: "ingest.revoked_agents", NoFence: underLock},
	{Name: "ingest.channel_members", NoFence: underLock},
	{Name: "ingest.hidden_members", NoFence: underLock},
	{Name: "ingest.channel_invites", NoFence: underLock},
	{Name: "ingest.deleted_channels", NoFence: underLock},
	{Name: "ingest.key_notices", NoFence: underLock},
	{Name: "ingest.member_notifications", NoFence: underLock},
	{Name: "ingest.verified_emails", NoFence: underLock},
	{Name: "ingest.transfer_approvals", NoFence: underLock},
	{Name: "ingest.names", NoFence: underLock},
	{Name: "ingest.huddle_chats", NoFence: underLock},
	{Name: "ingest.chat_syncs", NoFence: underLock},

	// State that follows from events.
	{Name: "ingest.held_events", NoFence: underLock},
	{Name: "ingest.addresses", NoFence: underLock},
	{Name: "ingest.tombstones", NoFence: underLock},
	{Name: "ingest.address_tombstones", NoFence: underLock},
	{Name: "ingest.vanished", NoFence: underLock},
	{Name: "ingest.erasures", NoFence: underLock + "; a lost advance of the search only repeats a page"},
	{Name: "ingest.imported_records", NoFence: underLock},
	{Name: "ingest.reactions", NoFence: underLock},
	{Name: "ingest.replies", NoFence: underLock},
	{Name: "ingest.reply_counts", NoFence: underLock},
	{Name: "ingest.reminders", NoFence: underLock},
	{Name: "ingest.scheduled_sends", NoFence: underLock, Session: []string{"release_at"}},
	{Name: "ingest.commands", NoFence: underLock},
	{Name: "ingest.attachments", NoFence: underLock},
	{Name: "ingest.channel_files", NoFence: underLock},
	// These two are purged before the tables above, whose triggers would otherwise change their rows.
	{Name: "ingest.event_usage", NoBackup: "counted again"},
	{Name: "ingest.read_positions"},

	// Moderation.
	{Name: "ingest.banned_pubkeys", NoFence: underLock},
	{Name: "ingest.timeouts", NoFence: underLock},
	{Name: "ingest.archived_identities", NoFence: underLock},
	{Name: "ingest.banned_events", NoFence: underLock},
	{Name: "ingest.reported", NoFence: underLock},
	{Name: "ingest.decided_reports", NoFence: underLock},
	{Name: "ingest.report_decisions", NoFence: underLock},
	{Name: "ingest.allowed_kinds", NoFence: underLock},
	{Name: "ingest.blocked_networks", NoFence: underLock},
	{Name: "ingest.moderation_actions", NoFence: underLock},

	// Credentials and company sign-in.
	{Name: "ingest.used_auth_events"},
	{Name: "ingest.credentials", NoFence: underLock, Session: []string{"signed_in", "renewal_hash"}},
	{Name: "ingest.message_requests", NoFence: underLock},
	{Name: "ingest.device_logins", NoBackup: shortLived},
	{Name: "ingest.identity_providers", NoFence: underLock, Omit: []string{"test_answer"}},
	// A restore ends every lease, because accounts may have been disabled since the backup. Using a
	// refresh token from a backup could also end the session that the original relay still holds.
	{Name: "ingest.people", Session: []string{"refresh_token", "renew_at", "sid"}},
	{Name: "ingest.leases", Session: []string{"until"}},

	// Groups.
	{Name: "ingest.groups", NoFence: underLock, Omit: []string{"member_count", "scim_count"}},
	{Name: "ingest.group_members", NoFence: underLock},
	{Name: "ingest.group_channels", NoFence: underLock},
	{Name: "ingest.group_grants", NoFence: underLock},
	{Name: "ingest.group_syncs", NoFence: underLock},
	{Name: "ingest.scim_members", NoFence: underLock},

	// Hosted agents.
	{Name: "ingest.hosted_agents"},
	{Name: "ingest.prompt_cursors"},
	{Name: "ingest.turns"},
	{Name: "ingest.turn_approvals", NoFence: underLock},

	// Bots.
	{Name: "ingest.bots"},
	{Name: "ingest.bot_uploads", NoBackup: "expires within an hour"},

	// Search.
	{Name: "search.documents", NoBackup: rebuilt, NoPurge: byService},
	{Name: "search.names", NoBackup: rebuilt, NoPurge: withParent},
	{Name: "search.deletions", NoBackup: rebuilt, NoPurge: "search consumes the rows"},
	{Name: "search.rebuilds", NoBackup: rebuilt, NoPurge: "search consumes the rows"},

	// Audit.
	{Name: "audit.logs", NoPurge: byService, NoFence: withCursor},
	{Name: "audit.checkpoints", NoPurge: byService, NoFence: withCursor},
	{Name: "audit.blocks", NoPurge: byService, NoFence: withCursor},
	{Name: "audit.recent_keys", NoBackup: "only serves retries", NoPurge: withParent},

	// Media.
	{Name: "media.blobs", NoPurge: byService},
	{Name: "media.uploads", NoPurge: byService},
	{Name: "media.key_usage", NoPurge: byService},
	{Name: "media.blocked", NoPurge: withParent},
	{Name: "media.repositories", NoPurge: byService},
	{Name: "media.packs", NoPurge: withParent},
	{Name: "media.dropped_commits", NoPurge: withParent},
	{Name: "media.pushed_bytes", NoPurge: withParent},
	{Name: "media.garbage", Key: noKey, NoBackup: ofStore, NoPurge: byCollector},
	{Name: "media.waiting_objects", NoBackup: ofStore, NoPurge: byCollector},
	{Name: "media.waiting_usage", NoBackup: ofStore, NoPurge: byCollector},

	// Workflows, incoming webhooks and notifications.
	{Name: "workflow.definitions", NoPurge: byService},
	{Name: "workflow.webhooks", NoPurge: byService},
	{Name: "workflow.notification_settings", NoPurge: byService},
	{Name: "workflow.subscribers", NoPurge: byService},
	{Name: "workflow.devices", NoPurge: withParent},
	{Name: "workflow.email_addresses", NoPurge: withParent},
	{Name: "workflow.email_codes", NoBackup: lateOrTwice, NoPurge: byService},
	{Name: "workflow.digest_items", NoBackup: lateOrTwice, NoPurge: withParent},
	{Name: "workflow.webhook_deliveries", Key: noKey, NoPurge: withParent, NoFence: withFenced, Where: ofWebhook},
	{Name: "workflow.webhook_threads", Key: noKey, NoPurge: withParent, NoFence: harmless, Where: ofWebhook},
	{Name: "workflow.versions", Key: noKey, NoPurge: withParent, NoFence: underLock, Where: ofDefinition},
	{Name: "workflow.secrets", Key: noKey, NoPurge: withParent, NoFence: withFenced, Where: ofDefinition},
	{Name: "workflow.skips", Key: noKey, NoPurge: withParent, NoFence: harmless, Where: ofDefinition},
	{Name: "workflow.runs", NoPurge: byService, Where: ofDefinition},
	{
		Name: "workflow.approvals", Key: noKey, NoPurge: withParent, NoFence: withFenced,
		Where: `run_id IN (SELECT id FROM workflow.runs WHERE ` + ofDefinition + `)`,
	},
	{
		Name: "workflow.river_job", Key: noKey, NoPurge: "River prunes finished jobs", NoFence: withFenced,
		Where: `finalized_at IS NULL AND (SELECT community_id FROM workflow.runs WHERE id = (args ->> 'run')::uuid) = $1`,
		// A restored job runs immediately, and snoozes if its run is still waiting.
		Omit: []string{"id", "state", "scheduled_at"}, Lingers: true,
	},

	// Deletions and moves in progress.
	{Name: "commitlog.purges", NoPurge: byRequest, NoFence: harmless, Omit: []string{"id", "available_at"}},
	{Name: "commitlog.departures", NoBackup: ofDatabase, NoPurge: withParent},
	{Name: "commitlog.arrivals", NoBackup: ofDatabase, NoPurge: "proves that the source must stay sealed"},

	// The whole relay.
	{Name: "ingest.relay_keys", Key: noKey, NoBackup: inManifest, NoPurge: relayWide},
	{Name: "ingest.escrow_secrets", Key: noKey, NoBackup: inManifest, NoPurge: relayWide},
	{Name: "ingest.operator_keys", Key: noKey, NoBackup: inManifest, NoPurge: relayWide},
	{Name: "audit.signing_keys", Key: noKey, NoBackup: inManifest, NoPurge: relayWide},
	{Name: "media.store_claims", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "media.object_store", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "ingest.declaration_problems", Key: noKey, NoBackup: ofDatabase, NoPurge: "replaced by each declaration"},
	{Name: "ingest.backup_state", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "ingest.used_operator_auth_events", Key: noKey, NoBackup: shortLived, NoPurge: relayWide},
	{Name: "public.apiary_clock", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "public.apiary_clock_errors", Key: noKey, NoBackup: inManifest, NoPurge: relayWide},
	{Name: "public.apiary_retired_service_keys", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "public.apiary_migrations", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "public.apiary_definitions", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "workflow.river_migration", Key: noKey, NoBackup: ofDatabase, NoPurge: relayWide},
	{Name: "workflow.river_leader", Key: noKey, NoBackup: ofReplicas, NoPurge: relayWide},
	{Name: "workflow.river_notification", Key: noKey, NoBackup: ofReplicas, NoPurge: relayWide},
	{Name: "workflow.river_queue", Key: noKey, NoBackup: ofReplicas, NoPurge: relayWide},
}
