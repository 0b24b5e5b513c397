-- What an import last copied of each item of its source's state (ADR 50). A later import applies only
-- the items whose digest differs, so changes that were made here in the meantime stay.

-- +goose Up

CREATE TABLE ingest.imported_records (
    community_id bigint   NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    source       text     COLLATE "C" NOT NULL CHECK (octet_length(source) BETWEEN 1 AND 128),
    type         smallint NOT NULL, -- apiary.importer.v1.RecordType
    channel      text     COLLATE "C" NOT NULL,
    id           text     COLLATE "C" NOT NULL,
    digest       bytea    NOT NULL,
    PRIMARY KEY (community_id, source, type, channel, id)
);

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.imported_records TO apiary_ingest;
