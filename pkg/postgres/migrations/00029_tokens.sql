-- +goose Up

-- An API token refers to channels by surrogate key, because anyone can reuse a deleted channel's h
-- value. An empty array means all channels, so the keys of deleted channels stay in it.
ALTER TABLE ingest.api_tokens ADD COLUMN channel_ids bigint[];
UPDATE ingest.api_tokens t SET channel_ids = ARRAY(
    SELECT ch.id FROM ingest.channels ch WHERE ch.community_id = t.community_id AND ch.h = ANY (t.channels));
DELETE FROM ingest.api_tokens WHERE channels <> '{}' AND channel_ids = '{}';
ALTER TABLE ingest.api_tokens ALTER COLUMN channel_ids SET NOT NULL, DROP COLUMN channels;

-- The HTTP request that used a NIP-98 token. It tells a retried call from a replay.
ALTER TABLE ingest.http_tokens ADD COLUMN request_id text;
ALTER TABLE ingest.operator_tokens ADD COLUMN request_id text;

-- +goose Down
ALTER TABLE ingest.operator_tokens DROP COLUMN request_id;
ALTER TABLE ingest.http_tokens DROP COLUMN request_id;

ALTER TABLE ingest.api_tokens ADD COLUMN channels text[];
UPDATE ingest.api_tokens t SET channels = ARRAY(
    SELECT ch.h FROM ingest.channels ch WHERE ch.community_id = t.community_id AND ch.id = ANY (t.channel_ids));
DELETE FROM ingest.api_tokens WHERE channel_ids <> '{}' AND channels = '{}';
ALTER TABLE ingest.api_tokens ALTER COLUMN channels SET NOT NULL, DROP COLUMN channel_ids;
