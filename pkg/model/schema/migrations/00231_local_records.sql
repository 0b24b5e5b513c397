-- An import remembers a member who was here before it, without taking them over (ADR 159).

-- +goose Up

ALTER TABLE ingest.imported_records ADD COLUMN local boolean NOT NULL DEFAULT false;
