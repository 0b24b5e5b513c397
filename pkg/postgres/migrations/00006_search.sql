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

-- +goose Down
DELETE FROM commitlog.consumers WHERE name = 'search';
DELETE FROM commitlog.deliveries WHERE consumer = 'search';
DROP TABLE search.documents;
