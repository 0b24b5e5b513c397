-- Counts the stored events of the communities that have an event-size quota (ADR 95).

-- +goose Up

-- bytes is the ingest.quota_bytes of the community's events and held events up to seq. A job adds new
-- events, so that an append does not write here. A missing row is counted again from the start.
-- A transaction that needs both locks takes the community lock before the row's.
CREATE TABLE ingest.event_usage (
    community_id bigint  PRIMARY KEY REFERENCES ingest.communities (id) ON DELETE CASCADE,
    seq          bigint  NOT NULL DEFAULT 0,
    bytes        bigint  NOT NULL DEFAULT 0,
    -- Whether bytes has reached the quota. It is part of a standing, so a change raises the head's version.
    is_full      boolean NOT NULL DEFAULT false
) WITH (fillfactor = 50);

-- What an event counts toward the quota. The constant stands for its row and index entries.
CREATE FUNCTION ingest.quota_bytes(size integer) RETURNS bigint LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
RETURN size::bigint + 512;

-- +goose StatementBegin
-- Subtracts the deleted rows that have been counted. It runs after the row trigger hold_event, so an
-- event that a legal hold keeps stays counted until it is released.
CREATE FUNCTION ingest.uncount_events() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    counted record;
BEGIN
    -- The lock keeps the job from counting a row whose deletion has not committed yet.
    FOR counted IN
        SELECT u.community_id, u.seq FROM ingest.event_usage u
        WHERE u.community_id = ANY (ARRAY(SELECT DISTINCT r.community_id FROM removed r))
        ORDER BY u.community_id FOR NO KEY UPDATE
    LOOP
        UPDATE ingest.event_usage u SET bytes = u.bytes - (
            SELECT coalesce(sum(ingest.quota_bytes(r.size)), 0) FROM removed r
            WHERE r.community_id = counted.community_id AND r.seq <= counted.seq AND NOT EXISTS (
                SELECT FROM ingest.held_events h WHERE h.community_id = r.community_id AND h.seq = r.seq OFFSET 0))
        WHERE u.community_id = counted.community_id;
    END LOOP;
    RETURN NULL;
END
$$;
-- +goose StatementEnd

CREATE TRIGGER uncount AFTER DELETE ON ingest.events REFERENCING OLD TABLE AS removed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.uncount_events();
CREATE TRIGGER uncount AFTER DELETE ON ingest.held_events REFERENCING OLD TABLE AS removed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.uncount_events();

GRANT SELECT, INSERT, UPDATE, DELETE ON ingest.event_usage TO apiary_ingest;
