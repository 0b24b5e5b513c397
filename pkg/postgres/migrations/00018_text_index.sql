-- Replaces the full-text index with one that stores the output of package fulltext, and rebuilds it
-- in the background.

-- +goose Up
DROP TABLE search.documents;

CREATE TABLE search.documents (
    community_id bigint  NOT NULL,
    created_at   bigint  NOT NULL,
    channel_id   bigint,
    kind         integer NOT NULL,
    author       integer NOT NULL, -- the first four bytes of the public key
    id           bytea   NOT NULL,
    edit_id      bytea,            -- the edit that words came from, if any
    words        text    COLLATE "C" NOT NULL
);

-- The GIN keys of a document. The terms that start with "!" narrow a scan to a community, channel
-- or author.
CREATE FUNCTION search.terms(words text, community_id bigint, channel_id bigint, author integer)
RETURNS tsvector LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN array_to_tsvector(array_remove(string_to_array(words || ' !t' || community_id::text
    || coalesce(' !c' || channel_id::text, '') || ' !a' || author::text, ' '), ''));

-- New rows go to the end of the index, and a backward scan yields (created_at DESC, id).
CREATE UNIQUE INDEX documents_time ON search.documents (community_id, created_at, id DESC);
CREATE INDEX documents_edit ON search.documents (edit_id) WHERE edit_id IS NOT NULL;
CREATE INDEX documents_words ON search.documents USING gin (search.terms(words, community_id, channel_id, author));

-- Plans do not use these statistics, which would keep samples of deleted text.
ALTER TABLE search.documents ALTER COLUMN words SET STATISTICS 0;
ALTER INDEX search.documents_words ALTER COLUMN 1 SET STATISTICS 0;

-- Deleted events whose text may still be in the index.
CREATE TABLE search.deletions (
    position     bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    community_id bigint NOT NULL,
    created_at   bigint NOT NULL,
    id           bytea  NOT NULL
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);

-- A deleted community is skipped, because its documents are purged in bulk.
-- +goose StatementBegin
CREATE FUNCTION search.record_deletion() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    INSERT INTO search.deletions (community_id, created_at, id)
    SELECT c.id, OLD.created_at, OLD.id FROM ingest.communities c
    WHERE c.id = OLD.community_id AND c.deleting_at IS NULL;
    RETURN NULL;
END
$$;
-- +goose StatementEnd

-- The kinds are the searchable ones and edits.
CREATE TRIGGER record_deletion AFTER DELETE ON ingest.events FOR EACH ROW
WHEN (OLD.kind IN (0, 9, 30023, 40002, 40003, 45001, 45003)) EXECUTE FUNCTION search.record_deletion();

-- Rebuilds in progress. (created_at, id) is the last key scanned, newest first.
CREATE TABLE search.rebuilds (
    community_id bigint PRIMARY KEY,
    created_at   bigint NOT NULL DEFAULT 9223372036854775807,
    id           bytea  NOT NULL DEFAULT '',
    scanned      bigint NOT NULL DEFAULT 0
);

-- Starts or restarts the rebuild of a community's index. Call it after changing events in a way
-- that bypasses the commit log and the trigger, such as dropping a partition.
-- +goose StatementBegin
CREATE FUNCTION search.request_rebuild(community bigint) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    INSERT INTO search.rebuilds (community_id) VALUES (community)
    ON CONFLICT (community_id) DO UPDATE SET created_at = DEFAULT, id = DEFAULT, scanned = DEFAULT
$$;
-- +goose StatementEnd

REVOKE ALL ON FUNCTION search.record_deletion, search.request_rebuild FROM PUBLIC;
GRANT EXECUTE ON FUNCTION search.request_rebuild TO apiary_search;
GRANT SELECT, INSERT, UPDATE, DELETE ON search.documents, search.deletions, search.rebuilds TO apiary_search;

SELECT search.request_rebuild(id) FROM ingest.communities;

-- +goose Down
DROP TRIGGER record_deletion ON ingest.events;
DROP TABLE search.documents, search.deletions, search.rebuilds;
DROP FUNCTION search.terms, search.record_deletion, search.request_rebuild;
CREATE TABLE search.documents (
    community_id bigint   NOT NULL,
    id           bytea    NOT NULL,
    pubkey       bytea    NOT NULL,
    created_at   bigint   NOT NULL,
    kind         integer  NOT NULL,
    words        tsvector NOT NULL,
    PRIMARY KEY (community_id, id)
);
CREATE INDEX documents_words ON search.documents USING gin (words);
CREATE INDEX documents_time ON search.documents (community_id, created_at DESC, id);
CREATE INDEX documents_author ON search.documents (pubkey, community_id, created_at);

GRANT SELECT, INSERT, UPDATE, DELETE ON search.documents TO apiary_search;
