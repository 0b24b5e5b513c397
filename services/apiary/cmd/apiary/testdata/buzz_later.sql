-- What later versions of Buzz add to buzz.sql, as far as it affects access.

DROP TABLE _sqlx_migrations;
ALTER TABLE communities ADD requires_nip_fi boolean DEFAULT false;
ALTER TABLE relay_invites ADD revoked_at timestamptz, ADD legacy_admission boolean DEFAULT false;
ALTER TABLE channels ADD join_role text DEFAULT 'member', ADD unlisted boolean DEFAULT false, ADD labels text[],
    ADD auto_join boolean DEFAULT false;
CREATE TABLE community_nip_fi_issuers (community_id community, issuer text);
CREATE TABLE user_deletion_fences (pubkey text, scope_community_id uuid);
CREATE TABLE media_publications (community_id community, sha256 text);
