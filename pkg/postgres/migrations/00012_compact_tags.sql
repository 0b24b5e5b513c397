-- Stores event IDs and public keys in tag keys as bytes instead of hex (see postgres.TagKey), and
-- drops the rows of h tags, because queries match events.channel_id instead.

-- +goose Up
CREATE FUNCTION ingest.tag_key(id bytea) RETURNS bytea
LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE RETURN '\x02'::bytea || id;

-- Returns the new form of a key, or NULL if it is unchanged.
CREATE FUNCTION pg_temp.rekey(k bytea) RETURNS bytea LANGUAGE sql RETURN CASE
    WHEN encode(k, 'escape') ~ '^[0-9a-f]{64}$' THEN ingest.tag_key(decode(encode(k, 'escape'), 'hex'))
    WHEN substr(k, 1, 1) = '\x02' THEN '\x01'::bytea || sha256(k) END;
DELETE FROM ingest.event_tags WHERE name = 'h';
UPDATE ingest.event_tags SET value = pg_temp.rekey(value) WHERE pg_temp.rekey(value) IS NOT NULL;
UPDATE ingest.addresses SET d = pg_temp.rekey(d) WHERE pg_temp.rekey(d) IS NOT NULL;
UPDATE ingest.address_tombstones SET d = pg_temp.rekey(d) WHERE pg_temp.rekey(d) IS NOT NULL;
DROP FUNCTION pg_temp.rekey;

-- +goose Down
UPDATE ingest.event_tags SET value = encode(substr(value, 2), 'hex')::bytea WHERE substr(value, 1, 1) = '\x02';
UPDATE ingest.addresses SET d = encode(substr(d, 2), 'hex')::bytea WHERE substr(d, 1, 1) = '\x02';
UPDATE ingest.address_tombstones SET d = encode(substr(d, 2), 'hex')::bytea WHERE substr(d, 1, 1) = '\x02';
DROP FUNCTION ingest.tag_key;
