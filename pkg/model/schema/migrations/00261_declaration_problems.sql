-- What the operator must know about the latest declaration of communities (ADR 162).

-- +goose Up

CREATE TABLE ingest.declaration_problems (
    host     text        PRIMARY KEY,
    -- Why the community could not be made to match. It is empty if the community has left the declaration.
    conflict text        NOT NULL,
    since    timestamptz NOT NULL DEFAULT now()
);
GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.declaration_problems TO apiary_ingest;
