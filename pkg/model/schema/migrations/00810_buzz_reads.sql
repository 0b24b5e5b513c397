-- +goose Up
-- For a deleted reply, the root that its tags named, or else its parent. It lets a client that missed the reply
-- find the thread whose count has changed.
ALTER TABLE ingest.tombstones ADD COLUMN thread_id bytea;
GRANT SELECT (community_id, id, thread_id) ON ingest.tombstones TO apiary_search;

-- A search can leave out the messages of programs.
GRANT SELECT (community_id, pubkey) ON ingest.bots TO apiary_search;
GRANT SELECT (pubkey) ON ingest.relay_keys TO apiary_search;
