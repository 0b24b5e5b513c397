-- Neither an owner nor an admin can get around a legal hold or the rule of two moderators (ADR 107).

-- +goose Up

ALTER TABLE ingest.communities ADD COLUMN allow_lone_transfer boolean NOT NULL DEFAULT false;

-- A blocked file has uploads only while a legal hold keeps them. Nobody can read it meanwhile.
CREATE OR REPLACE VIEW media.live_uploads AS
SELECT community_id, sha256, pubkey, quota_bytes, signed_at, uploaded_at, credential FROM media.uploads u
WHERE NOT EXISTS (SELECT FROM ingest.vanished v
        WHERE v.community_id = u.community_id AND v.pubkey = u.pubkey AND v.until >= u.signed_at OFFSET 0)
    AND NOT EXISTS (SELECT FROM media.blocked b WHERE b.community_id = u.community_id AND b.sha256 = u.sha256 OFFSET 0);

-- +goose StatementBegin
CREATE OR REPLACE FUNCTION media.block_blob(community bigint, hash bytea) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT media.lock_community(community);
    INSERT INTO media.blocked VALUES (community, hash) ON CONFLICT DO NOTHING;
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash
        AND NOT EXISTS (SELECT FROM ingest.communities WHERE id = community AND legal_hold);
$$;

-- Deletes the files that were blocked during a legal hold, unless the hold is still on.
CREATE FUNCTION media.release_blocked(community bigint) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT count(media.block_blob(community, b.sha256)) FROM media.blocked b
    WHERE b.community_id = community
        AND EXISTS (SELECT FROM media.uploads u WHERE u.community_id = community AND u.sha256 = b.sha256 OFFSET 0);
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION media.release_blocked FROM PUBLIC;
GRANT EXECUTE ON FUNCTION media.release_blocked TO apiary_ingest;
