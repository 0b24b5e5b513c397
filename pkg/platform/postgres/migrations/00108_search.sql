-- The full-text index (NIP-50), which search builds from the log. It stores the output of package
-- fulltext, and refers to events by their position.

-- +goose Up

-- The GIN keys of a document. The terms that start with "!" narrow a scan to a community, channel
-- or author.
CREATE FUNCTION search.terms(words text, community_id bigint, channel_id bigint, author integer)
RETURNS tsvector LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN array_to_tsvector(array_remove(string_to_array(words || ' !t' || community_id::text
    || coalesce(' !c' || channel_id::text, '') || ' !a' || author::text, ' '), ''));

CREATE TABLE search.documents (
    community_id bigint  NOT NULL,
    ord          bigint  NOT NULL,
    seq          bigint  NOT NULL,
    channel_id   bigint,
    kind         integer NOT NULL,
    author       integer NOT NULL, -- the first four bytes of the public key
    edit_id      bytea,            -- the edit that words came from, if any
    words        text    COLLATE "C" NOT NULL
);
CREATE UNIQUE INDEX documents_time ON search.documents (community_id, ord, seq);
CREATE INDEX documents_edit ON search.documents (edit_id) WHERE edit_id IS NOT NULL;
CREATE INDEX documents_words ON search.documents USING gin (search.terms(words, community_id, channel_id, author));

-- Plans do not use these statistics, which would keep samples of deleted text.
ALTER TABLE search.documents ALTER COLUMN words SET STATISTICS 0;
ALTER INDEX search.documents_words ALTER COLUMN 1 SET STATISTICS 0;

-- Deleted events whose text may still be in the index.
CREATE TABLE search.deletions (
    position     bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    community_id bigint NOT NULL,
    ord          bigint NOT NULL,
    seq          bigint NOT NULL,
    id           bytea  NOT NULL
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);

-- Rebuilds in progress. They scan the newest events first, and ord is the highest that remains.
CREATE TABLE search.rebuilds (
    community_id bigint PRIMARY KEY,
    ord          bigint NOT NULL DEFAULT 9223372036854775807,
    scanned      bigint NOT NULL DEFAULT 0
);

-- +goose StatementBegin
-- A deleted community is skipped, because its documents are purged in bulk.
CREATE FUNCTION search.record_deletion() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    INSERT INTO search.deletions (community_id, ord, seq, id)
    SELECT c.id, OLD.ord, OLD.seq, OLD.id FROM ingest.communities c
    WHERE c.id = OLD.community_id AND c.deleting_at IS NULL;
    RETURN NULL;
END
$$;

-- Starts or restarts the rebuild of a community's index. Call it after adding events that the
-- search consumer will not read, as a restore does.
CREATE FUNCTION search.request_rebuild(community bigint) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    INSERT INTO search.rebuilds (community_id) VALUES (community)
    ON CONFLICT (community_id) DO UPDATE SET ord = DEFAULT, scanned = DEFAULT
$$;

-- Serializes the writers of a community's documents. Each reads the events after taking the lock, so
-- a slow writer cannot bring back text that another has removed. The first key is "text" in ASCII.
CREATE FUNCTION search.lock_documents(community bigint) RETURNS void LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(x'74657874'::integer, hashint8(community))
$$;

-- Writes the documents of those events in ids that still exist. It changes existing documents only
-- if overwrite is set. It is a function because the insert needs a snapshot from after the lock.
CREATE FUNCTION search.write_documents(
    community bigint, ids bytea[], edit_ids bytea[], texts text[], overwrite boolean)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM search.lock_documents(community);
    INSERT INTO search.documents AS d (community_id, ord, seq, channel_id, kind, author, edit_id, words)
    SELECT community, e.ord, e.seq, e.channel_id, e.kind, e.author_key >> 32, q.edit_id, q.words
    FROM unnest(ids, edit_ids, texts) AS q (id, edit_id, words)
    CROSS JOIN LATERAL (
        SELECT e.ord, e.seq, e.channel_id, e.kind, e.author_key FROM ingest.events e
        WHERE e.community_id = community AND e.id = q.id OFFSET 0
    ) AS e
    WHERE EXISTS (SELECT FROM ingest.communities c WHERE c.id = community AND c.deleting_at IS NULL)
    ON CONFLICT (community_id, ord, seq) DO UPDATE SET edit_id = excluded.edit_id, words = excluded.words
    WHERE overwrite AND (d.edit_id, d.words) IS DISTINCT FROM (excluded.edit_id, excluded.words);
END
$$;
-- +goose StatementEnd

-- The kinds are the searchable ones and edits.
CREATE TRIGGER record_deletion AFTER DELETE ON ingest.events FOR EACH ROW
WHEN (OLD.kind IN (0, 1, 9, 1063, 1618, 1621, 30023, 40002, 40003, 45001, 45003))
EXECUTE FUNCTION search.record_deletion();

INSERT INTO commitlog.consumers (name, wants_envelopes, wants_imports) VALUES ('search', true, true);

GRANT SELECT, INSERT, UPDATE, DELETE ON search.documents, search.deletions, search.rebuilds TO apiary_search;
REVOKE ALL ON FUNCTION search.record_deletion, search.request_rebuild, search.lock_documents, search.write_documents
    FROM PUBLIC;
GRANT EXECUTE ON FUNCTION search.request_rebuild, search.lock_documents, search.write_documents TO apiary_search;
