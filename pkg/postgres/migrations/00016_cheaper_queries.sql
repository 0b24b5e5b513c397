-- +goose Up

-- Reports whether an event has a tag with the given key. Postgres sets up a scan of every partition
-- for a subquery even if it never runs. A function has no such cost, which suits rare checks.
-- +goose StatementBegin
CREATE FUNCTION ingest.has_tag(community bigint, created bigint, event bytea, tag text, key bytea)
RETURNS boolean LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN EXISTS (SELECT FROM ingest.event_tags t WHERE t.community_id = community AND t.name = tag
        AND t.value = key AND t.created_at = created AND t.id = event);
END
$$;
-- +goose StatementEnd

-- Unlike the default pglz, lz4 costs less than writing the bytes that it saves.
-- +goose StatementBegin
DO $$ BEGIN
    ALTER TABLE commitlog.messages ALTER envelopes SET STORAGE MAIN, ALTER envelopes SET COMPRESSION lz4;
EXCEPTION WHEN feature_not_supported THEN NULL; -- Postgres was built without lz4
END $$;
-- +goose StatementEnd

-- +goose Down
ALTER TABLE commitlog.messages ALTER envelopes SET STORAGE EXTERNAL, ALTER envelopes SET COMPRESSION default;
DROP FUNCTION ingest.has_tag;
