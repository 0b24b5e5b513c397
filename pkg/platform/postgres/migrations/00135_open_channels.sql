-- Lets a full-text search list the channels that its reader can read, without reading conversations.

-- +goose NO TRANSACTION
-- +goose Up

SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS ingest.channels_open;
CREATE INDEX CONCURRENTLY channels_open ON ingest.channels (community_id) INCLUDE (id) WHERE visibility = 'open';
RESET lock_timeout;
