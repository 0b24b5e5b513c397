-- A legal hold works by a trigger, so that no way to remove an event can miss it (ADR 107).

-- +goose Up

-- +goose StatementBegin
CREATE FUNCTION ingest.hold_event() RETURNS trigger LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    INSERT INTO ingest.held_events (community_id, seq, committed_at, size, body)
    SELECT c.id, OLD.seq, OLD.committed_at, OLD.size, OLD.body FROM ingest.communities c
    WHERE c.id = OLD.community_id AND c.legal_hold AND c.deleting_at IS NULL
    ON CONFLICT DO NOTHING;
    RETURN NULL;
END
$$;
-- +goose StatementEnd

-- It skips lists and state, which are replaced all the time and are nobody's words.
CREATE TRIGGER hold_event AFTER DELETE ON ingest.events FOR EACH ROW
WHEN (OLD.kind NOT IN (3, 30078, 30618) AND OLD.kind NOT BETWEEN 10000 AND 19999
    AND OLD.kind NOT BETWEEN 39000 AND 39009 AND current_setting('apiary.restoring', true) IS DISTINCT FROM 'on')
EXECUTE FUNCTION ingest.hold_event();
