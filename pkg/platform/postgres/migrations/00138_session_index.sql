-- Finds the session that a provider's logout token names.

-- +goose NO TRANSACTION
-- +goose Up
SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS ingest.api_tokens_sid;
CREATE INDEX CONCURRENTLY api_tokens_sid ON ingest.api_tokens (sid, community_id) WHERE sid IS NOT NULL;
RESET lock_timeout;
