-- While the statistics said that the table was empty, the planner looked up a session through this index,
-- by its community alone. A key is in few communities, so the issuer is enough.

-- +goose NO TRANSACTION
-- +goose Up
SET lock_timeout = 0;
-- compatible: ingest.api_tokens_issuer serves the same lookups without the community
DROP INDEX CONCURRENTLY IF EXISTS ingest.api_tokens_issuer;
CREATE INDEX CONCURRENTLY api_tokens_issuer ON ingest.api_tokens (issuer);
RESET lock_timeout;
