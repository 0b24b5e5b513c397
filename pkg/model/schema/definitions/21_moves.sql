-- What keeps writers out of a community while it moves to another cell (ADR 96).

-- Waits for a community's writers, and makes later ones fail until the transaction ends.
CREATE OR REPLACE FUNCTION commitlog.freeze(community bigint) RETURNS void LANGUAGE sql
AS $$ SELECT pg_advisory_xact_lock(hashtext('commitlog.fence'), hashint8(community)) $$;
REVOKE ALL ON FUNCTION commitlog.freeze FROM PUBLIC;

-- Fails a write to a community that is frozen or sealed, with an error that services treat as a
-- timeout. Ingest checks under the community lock whether a community is archived. The other services
-- check before they write, so their tables stay fenced until such requests have ended.
CREATE OR REPLACE FUNCTION commitlog.fence() RETURNS trigger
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
REVOKE ALL ON FUNCTION commitlog.fence FROM PUBLIC;

-- The head stands for everything that ingest writes under the community lock, a cursor for the
-- effects of a consumer, and an audit record for the change that it describes. The other tables
-- are written without the lock.
CREATE OR REPLACE TRIGGER fence AFTER UPDATE ON commitlog.heads
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER UPDATE ON commitlog.cursors
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT ON commitlog.audit_records
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE ON ingest.read_positions
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER UPDATE ON ingest.people FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER UPDATE ON ingest.leases FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT ON ingest.used_auth_events
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

-- These are also updated without the community lock.
CREATE OR REPLACE TRIGGER fence AFTER UPDATE ON ingest.prompt_cursors
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER UPDATE ON ingest.bots FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER UPDATE ON ingest.hosted_agents
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER UPDATE ON ingest.turns FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

-- Media and workflow need the trigger on every table that has a community_id.

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON media.blobs
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON media.uploads
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON media.key_usage
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON media.blocked
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON media.repositories
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON media.dropped_commits
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON media.pushed_bytes
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON media.packs
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.definitions
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.runs
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.webhooks
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.notification_settings
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.subscribers
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.devices
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.email_addresses
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.email_codes
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();

CREATE OR REPLACE TRIGGER fence AFTER INSERT OR UPDATE OR DELETE ON workflow.digest_items
FOR EACH ROW EXECUTE FUNCTION commitlog.fence();
