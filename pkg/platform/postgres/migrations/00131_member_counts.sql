-- What keeps a change of members from reading all of them (ADR 109).

-- +goose Up

-- Orders a member list: owners, then admins, then the others, each in order of joining. An owner's
-- position is less than '\x01'.
CREATE FUNCTION ingest.list_position(role text, added_at timestamptz, pubkey bytea)
RETURNS bytea LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN CASE role WHEN 'owner' THEN '\x00'::bytea WHEN 'admin' THEN '\x01'::bytea ELSE '\x02'::bytea END
    || timestamptz_send(added_at) || pubkey;

-- last_listed is the position at which the signed member list was cut, or NULL if it is complete. A
-- change beyond it needs no new list.
ALTER TABLE ingest.communities ADD COLUMN last_listed bytea;

-- Triggers keep the counts, so that restores and moves need no code for them. A count is NULL until the
-- members first change, and a reader then counts the rows.
ALTER TABLE ingest.channels ADD COLUMN member_count integer, ADD COLUMN last_listed bytea;
ALTER TABLE ingest.groups ADD COLUMN member_count integer, ADD COLUMN scim_count integer;

-- The users whose membership may differ from what the links call for, or NULL for everybody.
ALTER TABLE ingest.group_syncs ADD COLUMN pubkeys bytea[];

-- +goose StatementBegin
CREATE FUNCTION ingest.count_channel_members() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    d record;
BEGIN
    FOR d IN SELECT community_id, channel_id, count(*) * CASE TG_OP WHEN 'INSERT' THEN 1 ELSE -1 END AS n
        FROM changed GROUP BY 1, 2
    LOOP
        UPDATE ingest.channels c SET member_count = coalesce(c.member_count + d.n, (
            SELECT count(*) FROM ingest.channel_members m WHERE m.community_id = c.community_id AND m.channel_id = c.id))
        WHERE c.community_id = d.community_id AND c.id = d.channel_id;
    END LOOP;
    RETURN NULL;
END
$$;

CREATE FUNCTION ingest.count_group_members() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    d record;
BEGIN
    FOR d IN SELECT community_id, handle, count(*) * CASE TG_OP WHEN 'INSERT' THEN 1 ELSE -1 END AS n
        FROM changed GROUP BY 1, 2
    LOOP
        IF TG_TABLE_NAME = 'group_members' THEN
            UPDATE ingest.groups g SET member_count = coalesce(g.member_count + d.n, (
                SELECT count(*) FROM ingest.group_members m WHERE m.community_id = g.community_id AND m.handle = g.handle))
            WHERE g.community_id = d.community_id AND g.handle = d.handle;
        ELSE
            UPDATE ingest.groups g SET scim_count = coalesce(g.scim_count + d.n, (
                SELECT count(*) FROM ingest.scim_members m WHERE m.community_id = g.community_id AND m.handle = g.handle))
            WHERE g.community_id = d.community_id AND g.handle = d.handle;
        END IF;
    END LOOP;
    RETURN NULL;
END
$$;
-- +goose StatementEnd

-- A statement that both inserts and deletes members would be counted twice in a first count. Only
-- scim_members has one, and its count serves only a limit.
CREATE TRIGGER count_added AFTER INSERT ON ingest.channel_members REFERENCING NEW TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_channel_members();
CREATE TRIGGER count_removed AFTER DELETE ON ingest.channel_members REFERENCING OLD TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_channel_members();
CREATE TRIGGER count_added AFTER INSERT ON ingest.group_members REFERENCING NEW TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();
CREATE TRIGGER count_removed AFTER DELETE ON ingest.group_members REFERENCING OLD TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();
CREATE TRIGGER count_added AFTER INSERT ON ingest.scim_members REFERENCING NEW TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();
CREATE TRIGGER count_removed AFTER DELETE ON ingest.scim_members REFERENCING OLD TABLE AS changed
FOR EACH STATEMENT EXECUTE FUNCTION ingest.count_group_members();
