-- The full-text index (NIP-50), which search builds from the commit log. Documents of deleted
-- events are harmless until they are swept, because queries join them with the events.

-- +goose Up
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
-- Finds the documents of a user who vanished (NIP-62).
CREATE INDEX documents_author ON search.documents (pubkey, community_id, created_at);

GRANT SELECT, INSERT, UPDATE, DELETE ON search.documents TO apiary_search;

INSERT INTO commitlog.consumers (name, wants_envelopes) VALUES ('search', true);
-- +goose StatementBegin
CREATE FUNCTION search.forget_community(community bigint, most integer) RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    WITH gone AS (
        DELETE FROM search.documents
        WHERE community_id = $1 AND id = ANY (ARRAY(SELECT d.id FROM search.documents d WHERE d.community_id = $1 LIMIT $2))
        RETURNING 1)
    SELECT count(*)::integer FROM gone
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION search.forget_community(bigint, integer) FROM PUBLIC;
GRANT USAGE ON SCHEMA search TO apiary_ingest;
GRANT EXECUTE ON FUNCTION search.forget_community(bigint, integer) TO apiary_ingest;

-- +goose Down
DELETE FROM commitlog.consumers WHERE name = 'search';
DELETE FROM commitlog.deliveries WHERE consumer = 'search';
DROP TABLE search.documents;
DROP FUNCTION search.forget_community;
