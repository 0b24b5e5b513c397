-- Finds a person's recent prompts, whichever of their keys wrote them (ADR 185).

-- +goose NO TRANSACTION
-- +goose Up
SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS ingest.turns_person;
CREATE INDEX CONCURRENTLY turns_person ON ingest.turns (person, community_id, created_at) WHERE person IS NOT NULL;
RESET lock_timeout;
