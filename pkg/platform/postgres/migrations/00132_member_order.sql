-- Member lists in the order in which they are signed and paged. The "+ 0" keeps lookups of one member,
-- which would read the whole list, from choosing these indexes.

-- +goose NO TRANSACTION
-- +goose Up
SET lock_timeout = 0;
DROP INDEX CONCURRENTLY IF EXISTS ingest.channel_members_order;
CREATE INDEX CONCURRENTLY channel_members_order ON ingest.channel_members
    ((community_id + 0), (channel_id + 0), ingest.list_position(role, added_at, pubkey));
DROP INDEX CONCURRENTLY IF EXISTS ingest.community_members_order;
CREATE INDEX CONCURRENTLY community_members_order ON ingest.community_members
    ((community_id + 0), ingest.list_position(role, added_at, pubkey));
RESET lock_timeout;
