-- What Buzz 1.0 adds to buzz_later.sql, as far as the import reads it.

ALTER TABLE communities ADD require_relay_membership boolean DEFAULT false,
    ADD nip_fi_allowlist_enabled boolean DEFAULT false;
ALTER TABLE relay_members ADD grants text[];
ALTER TABLE channels ADD admin_adds boolean DEFAULT false, ADD handle text;
ALTER TABLE git_repo_names ADD channel_id uuid, ADD manifest text;
CREATE TABLE scheduled_sends (community_id community, author bytea, instruction_id bytea, state text DEFAULT 'pending');
CREATE TABLE audit_log (community_id community, seq bigserial, action text, detail jsonb);
