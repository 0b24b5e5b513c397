-- To find one member of one channel, the planner often prefers this index to the primary key. Without
-- channel_id, it then read all of that person's memberships.

-- +goose NO TRANSACTION
-- +goose Up
SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS ingest.channel_members_pubkey_new;
CREATE INDEX CONCURRENTLY channel_members_pubkey_new ON ingest.channel_members (community_id, pubkey, channel_id);
-- compatible: ingest.channel_members_pubkey only gains a last column
DROP INDEX CONCURRENTLY IF EXISTS ingest.channel_members_pubkey;
ALTER INDEX ingest.channel_members_pubkey_new RENAME TO channel_members_pubkey;
RESET lock_timeout;
