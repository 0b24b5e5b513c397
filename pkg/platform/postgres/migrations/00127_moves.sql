-- Moves of communities between cells (ADR 96). Only "apiary community move" writes these tables.

-- +goose Up

-- The communities that are leaving this database, or have left it. The states are:
--
--   copying  the community is in use
--   sealed   it cannot be changed, because the target may have taken over
--   moved    the target has taken over, and this copy stays archived until it is deleted
CREATE TABLE commitlog.departures (
    community_id bigint      PRIMARY KEY REFERENCES ingest.communities (id) ON DELETE CASCADE,
    target_id    bigint      NOT NULL, -- the community_id in the target's commitlog.arrivals
    state        text        NOT NULL DEFAULT 'copying' CHECK (state IN ('copying', 'sealed', 'moved')),
    changed_at   timestamptz NOT NULL DEFAULT now()
);

-- The communities that are coming to this database, or have come. Until one has arrived, it has only
-- events and objects here, which no service can reach. A row outlives its community, because it is
-- the evidence that the source must stay sealed.
CREATE TABLE commitlog.arrivals (
    community_id bigint  PRIMARY KEY,
    uuid         uuid    NOT NULL,
    arrived      boolean NOT NULL DEFAULT false
);
CREATE UNIQUE INDEX arrivals_unfinished ON commitlog.arrivals (uuid) WHERE NOT arrived;

-- +goose StatementBegin
-- Waits for a community's writers, and makes later ones fail until the transaction ends.
CREATE FUNCTION commitlog.freeze(community bigint) RETURNS void LANGUAGE sql
AS $$ SELECT pg_advisory_xact_lock(hashtext('commitlog.fence'), hashint8(community)) $$;

-- Fails a write to a community that is frozen or sealed, with an error that services treat as a
-- timeout. Ingest checks under the community lock whether a community is archived. The other services
-- check before they write, so their tables stay fenced until such requests have ended.
CREATE FUNCTION commitlog.fence() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    community CONSTANT bigint := coalesce(NEW.community_id, OLD.community_id);
BEGIN
    -- The lookup is a statement of its own, because it needs a snapshot from after the lock.
    IF pg_try_advisory_xact_lock_shared(hashtext('commitlog.fence'), hashint8(community)) THEN
        PERFORM FROM commitlog.departures d WHERE d.community_id = community AND (d.state = 'sealed'
            OR d.state = 'moved' AND TG_TABLE_SCHEMA <> 'commitlog'
                AND d.changed_at > clock_timestamp() - interval '15 seconds');
        IF NOT FOUND THEN
            RETURN NULL;
        END IF;
    END IF;
    RAISE lock_not_available USING MESSAGE = 'the community is moving to another cell', CONSTRAINT = 'fence';
END
$$;

DO $$
DECLARE
    fenced regclass;
BEGIN
    FOR fenced IN
        SELECT c.oid FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid AND a.attname = 'community_id'
        WHERE c.relkind = 'r' AND c.relnamespace IN ('media'::regnamespace, 'workflow'::regnamespace)
    LOOP
        EXECUTE format('CREATE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON %s '
            'FOR EACH ROW EXECUTE FUNCTION commitlog.fence()', fenced);
    END LOOP;
END
$$;
-- +goose StatementEnd

-- The head stands for everything that ingest writes under the community lock, a cursor for the
-- effects of a consumer, and an audit record for the change that it describes. The other tables
-- are written without the lock.
CREATE TRIGGER fence AFTER UPDATE ON commitlog.heads FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
CREATE TRIGGER fence AFTER UPDATE ON commitlog.cursors FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
CREATE TRIGGER fence AFTER INSERT ON commitlog.audit_records FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
CREATE TRIGGER fence AFTER INSERT OR UPDATE ON ingest.read_positions FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
CREATE TRIGGER fence AFTER UPDATE ON ingest.people FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
CREATE TRIGGER fence AFTER UPDATE ON ingest.leases FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
CREATE TRIGGER fence AFTER INSERT ON ingest.http_tokens FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

GRANT SELECT ON commitlog.departures TO apiary_ingest;
REVOKE ALL ON FUNCTION commitlog.freeze, commitlog.fence FROM PUBLIC;
