-- Lists the top-level messages of a channel in arrival order, so that neither other events nor wrong
-- timestamps can stand between a read position and what follows it. The kinds must match api.MessageKinds.

-- +goose NO TRANSACTION
-- +goose Up
SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS ingest.events_arrival;
CREATE INDEX CONCURRENTLY events_arrival
    ON ingest.events (community_id, channel_id, ingest.arrival(created_at, committed_at, imported), seq)
    WHERE kind IN (9, 40002, 40008, 45001, 45003, 46010, 48100) AND NOT in_thread AND channel_id IS NOT NULL;
RESET lock_timeout;
