-- The functions and views of workflows and incoming webhooks. The service reads ingest's tables only
-- through these and those of 61_notifications.sql.

-- Access
-- ======

-- Reports whether a key belongs to one of the community's bots, as in access.Bot.
CREATE OR REPLACE FUNCTION workflow.is_bot(community bigint, user_key bytea) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN EXISTS (SELECT FROM ingest.bots WHERE community_id = community AND pubkey = user_key);
END
$$;
REVOKE ALL ON FUNCTION workflow.is_bot FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.is_bot TO apiary_workflow;

-- Returns a user's role in a channel: '' for a non-member who can read it, and NULL for a user who
-- cannot. With writing set, archived channels, timeouts and the role guest also give NULL. A bot that posts in the
-- channel counts as an admin, because only the channel's admins can give it a webhook or a workflow, and its tokens
-- reach neither.
CREATE OR REPLACE FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean)
RETURNS text LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (
        SELECT coalesce(CASE WHEN m.role <> 'guest' AND EXISTS (SELECT FROM ingest.bots
            WHERE community_id = community AND pubkey = user_key) THEN 'admin' END,
            m.role, CASE WHEN ch.visibility = 'open' AND NOT EXISTS (SELECT FROM ingest.community_members
            WHERE community_id = community AND pubkey = user_key AND role = 'guest') THEN '' END)
        FROM ingest.channels ch
        JOIN ingest.communities c ON c.id = ch.community_id AND c.archived_at IS NULL
        LEFT JOIN ingest.channel_members m
            ON m.community_id = community AND m.channel_id = channel AND m.pubkey = user_key
        WHERE ch.community_id = community AND ch.id = channel
            AND (c.access <> 'closed'
                OR EXISTS (SELECT FROM ingest.effective_members WHERE community_id = community AND pubkey = user_key))
            AND NOT EXISTS (SELECT FROM ingest.effective_bans WHERE community_id = community AND pubkey = user_key)
            AND NOT (writing AND (ch.archived_at IS NOT NULL OR m.role IS NOT DISTINCT FROM 'guest'
                OR EXISTS (SELECT FROM ingest.effective_timeouts
                    WHERE community_id = community AND pubkey = user_key))));
END
$$;
REVOKE ALL ON FUNCTION workflow.channel_role FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.channel_role TO apiary_workflow, apiary_ingest;

-- Returns a user's role in a community: '' for an admitted non-member, and NULL for a user who is
-- not admitted. It does not check whether the community is archived.
CREATE OR REPLACE FUNCTION workflow.community_role(community bigint, user_key bytea)
RETURNS text LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (
        SELECT coalesce((SELECT role FROM ingest.community_members
            WHERE community_id = community AND pubkey = user_key), '')
        FROM ingest.communities c
        WHERE c.id = community
            AND (c.access <> 'closed'
                OR EXISTS (SELECT FROM ingest.effective_members WHERE community_id = community AND pubkey = user_key))
            AND NOT EXISTS (SELECT FROM ingest.effective_bans WHERE community_id = community AND pubkey = user_key));
END
$$;
REVOKE ALL ON FUNCTION workflow.community_role FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.community_role TO apiary_workflow;

-- Reports whether a user is an owner or admin of the community who is not timed out.
CREATE OR REPLACE FUNCTION workflow.moderates(community bigint, user_key bytea) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (workflow.community_role(community, user_key) IN ('owner', 'admin')) IS TRUE
        AND NOT EXISTS (SELECT FROM ingest.effective_timeouts WHERE community_id = community AND pubkey = user_key);
END
$$;
REVOKE ALL ON FUNCTION workflow.moderates FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.moderates TO apiary_workflow;

-- Reports whether a user may replace the secrets of a channel's webhook or workflow, or move it. That takes an admin of
-- the channel who can write there. If a bot owns it, an admin of the community will do, because offboarding asks them
-- to. They could make themselves an admin of any channel that they can read.
CREATE OR REPLACE FUNCTION workflow.manages(community bigint, channel bigint, owner bytea, user_key bytea)
RETURNS boolean LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    role CONSTANT text := workflow.channel_role(community, channel, user_key, true);
BEGIN
    RETURN role IS NOT NULL AND (role IN ('owner', 'admin')
        OR workflow.is_bot(community, owner) AND workflow.moderates(community, user_key));
END
$$;
REVOKE ALL ON FUNCTION workflow.manages FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.manages TO apiary_workflow, apiary_ingest;

-- Returns the key that a user's work is charged to: an agent's owner, or else the key itself.
CREATE OR REPLACE FUNCTION workflow.person(community bigint, user_key bytea) RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN coalesce(
        (SELECT owner FROM ingest.agents WHERE community_id = community AND pubkey = user_key AND NOT provisional),
        user_key);
END
$$;
REVOKE ALL ON FUNCTION workflow.person FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.person TO apiary_workflow, apiary_ingest;

-- Reports whether a row with the given made_by is suspended. Ingest calls it too.
CREATE OR REPLACE FUNCTION workflow.is_revoked(community bigint, made_by text) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN made_by IS NOT NULL
        AND NOT EXISTS (SELECT FROM ingest.credentials WHERE community_id = community AND id = made_by);
END
$$;
REVOKE ALL ON FUNCTION workflow.is_revoked FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.is_revoked TO apiary_workflow, apiary_ingest;

-- The events that have neither expired nor vanished, as in access.Live. The service cannot read it.
CREATE OR REPLACE VIEW workflow.live_events AS
SELECT e.community_id, e.seq, e.id, e.pubkey, e.kind, e.channel_id, e.committed_at, e.in_thread, e.imported, e.body,
    e.size, e.tag_keys
FROM ingest.events e
WHERE (e.expires_at IS NULL OR e.expires_at > extract(epoch FROM now()))
    AND NOT EXISTS (SELECT FROM ingest.vanished v
        WHERE v.community_id = e.community_id AND v.pubkey = e.pubkey AND v.until >= e.created_at OFFSET 0);

-- Directory
-- =========

-- The settings that the service needs.
CREATE OR REPLACE VIEW workflow.communities AS
SELECT id, outgoing_webhooks, hide_notification_text, provider_email FROM ingest.communities;
GRANT SELECT ON workflow.communities TO apiary_workflow;

-- The operator's overrides of the default quotas. See package quota.
CREATE OR REPLACE VIEW workflow.quotas AS SELECT id AS community_id, quotas AS overrides FROM ingest.communities;
GRANT SELECT ON workflow.quotas TO apiary_workflow;

-- profile is the body of the member's kind 0 event, or NULL.
CREATE OR REPLACE VIEW workflow.channel_members AS
SELECT m.community_id, m.channel_id, m.pubkey, m.role, m.added_at, (
    SELECT e.body FROM workflow.live_events e WHERE e.community_id = m.community_id AND e.id = (
        SELECT a.id FROM ingest.addresses a
        WHERE a.community_id = m.community_id AND a.kind = 0 AND a.pubkey = m.pubkey AND a.d = '')) AS profile
FROM ingest.channel_members m;
GRANT SELECT ON workflow.channel_members TO apiary_workflow;

-- The keys whose memberships count for nothing, as in access.Barred.
CREATE OR REPLACE VIEW workflow.barred_keys AS SELECT community_id, pubkey FROM ingest.effective_bans WHERE NOT lapsed;
GRANT SELECT ON workflow.barred_keys TO apiary_workflow;

-- The name that is shown for each key.
CREATE OR REPLACE VIEW workflow.names AS
SELECT n.community_id, n.pubkey, n.name, n.borrowed FROM ingest.shown_names n;
GRANT SELECT ON workflow.names TO apiary_workflow;

-- Pairs each moderator with every channel but conversations. It does not check access, so use it
-- together with workflow.channel_role.
CREATE OR REPLACE VIEW workflow.channel_moderators AS
SELECT ch.community_id, ch.id AS channel_id, m.pubkey
FROM ingest.channels ch
JOIN ingest.community_members m ON m.community_id = ch.community_id AND m.role IN ('owner', 'admin')
WHERE ch.type <> 'dm';
GRANT SELECT ON workflow.channel_moderators TO apiary_workflow;

-- It does not check access, so use it together with workflow.channel_role.
CREATE OR REPLACE VIEW workflow.group_members AS SELECT community_id, handle, pubkey, added_at FROM ingest.group_members;
GRANT SELECT ON workflow.group_members TO apiary_workflow;

-- The thread and the parent of each reply.
CREATE OR REPLACE VIEW workflow.replies AS SELECT community_id, id, root_id, parent_id FROM ingest.replies;
GRANT SELECT ON workflow.replies TO apiary_workflow;

-- Workflows
-- =========

-- Reports whether a bot's workflow would pass a private channel's messages on for a person who cannot read them. It
-- returns NULL if forwards_for is.
CREATE OR REPLACE FUNCTION workflow.is_unattended(community bigint, channel bigint, forwards_for bytea)
RETURNS boolean LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN EXISTS (SELECT FROM ingest.channels
        WHERE community_id = community AND id = channel AND visibility = 'private')
        AND workflow.channel_role(community, channel, forwards_for, false) IS NULL;
END
$$;
REVOKE ALL ON FUNCTION workflow.is_unattended FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.is_unattended TO apiary_workflow, apiary_ingest;

-- Returns one of a workflow's authors for whom it is unattended, or NULL. Any of them can have chosen its servers.
CREATE OR REPLACE FUNCTION workflow.absent_author(community bigint, channel bigint, forwards_for bytea, coauthors bytea[])
RETURNS bytea LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN (SELECT author FROM unnest(array_prepend(forwards_for, coauthors)) AS author
        WHERE workflow.is_unattended(community, channel, author) LIMIT 1);
END
$$;
REVOKE ALL ON FUNCTION workflow.absent_author FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.absent_author TO apiary_workflow, apiary_ingest;

-- A workflow exists for as long as its event and its channel do. Every way of deleting either one
-- therefore stops the workflow in the same transaction.
CREATE OR REPLACE VIEW workflow.live_definitions AS
SELECT d.key, d.community_id, d.id, d.channel_id, d.owner, d.version, d.trigger_type, d.enabled, d.needs_admin,
    d.secret_hash, d.signing_key, d.next_fire_at, d.created_at, ch.h,
    CASE WHEN workflow.absent_author(d.community_id, d.channel_id, d.forwards_for, d.coauthors) IS NOT NULL THEN ''
        ELSE coalesce(workflow.channel_role(d.community_id, d.channel_id, d.owner, true), '') END AS owner_role,
    d.suspended OR workflow.is_revoked(d.community_id, d.made_by) AS suspended
FROM workflow.definitions d CROSS JOIN LATERAL (
    SELECT ch.h FROM ingest.channels ch
    WHERE ch.community_id = d.community_id AND ch.id = d.channel_id AND ch.deleted_at IS NULL OFFSET 0) AS ch
WHERE EXISTS (SELECT FROM workflow.live_events e WHERE e.community_id = d.community_id AND e.id = d.version OFFSET 0);
GRANT SELECT ON workflow.live_definitions TO apiary_workflow, apiary_ingest;

-- The workflows that nothing can restore, because their event or their channel has been erased.
CREATE OR REPLACE VIEW workflow.erased_definitions AS
SELECT d.key FROM workflow.definitions d
WHERE NOT EXISTS (SELECT FROM ingest.events e WHERE e.community_id = d.community_id AND e.id = d.version OFFSET 0)
    OR NOT EXISTS (SELECT FROM ingest.channels c WHERE c.community_id = d.community_id AND c.id = d.channel_id OFFSET 0);
GRANT SELECT ON workflow.erased_definitions TO apiary_workflow;

-- The channels that accept a run's status events. A deleted channel is archived too.
CREATE OR REPLACE VIEW workflow.writable_channels AS
SELECT community_id, id FROM ingest.channels WHERE archived_at IS NULL;
GRANT SELECT ON workflow.writable_channels TO apiary_workflow;

-- Reports whether a workflow has reached its limit of 10,000 unfinished runs.
CREATE OR REPLACE FUNCTION workflow.backlog_full(definition_key uuid) RETURNS boolean LANGUAGE sql STABLE
RETURN EXISTS (SELECT FROM workflow.runs WHERE definition = definition_key AND completed_at IS NULL OFFSET 9999);

-- Returns the weight of a person's unfinished runs.
CREATE OR REPLACE FUNCTION workflow.stored_weight(community bigint, person_key bytea) RETURNS bigint
LANGUAGE sql STABLE
RETURN (SELECT coalesce(sum(weight), 0) FROM workflow.runs r
    WHERE r.person = person_key AND r.community_id = community AND num_nulls(r.completed_at) = 1);

-- Every secret, and every signing key with an empty name and origin. escrow_id is the ID of the escrow secret that has
-- encrypted the value, or NULL if the value is in clear text.
CREATE OR REPLACE VIEW workflow.stored_secrets AS
SELECT q.*, CASE WHEN substr(q.value, 1, 8) = '\xff'::bytea || 'sealed:'::bytea THEN substr(q.value, 9, 4) END AS escrow_id
FROM (
    SELECT d.community_id, d.key AS workflow, s.name, s.origin, s.value FROM workflow.secrets s
    CROSS JOIN LATERAL (SELECT community_id, key FROM workflow.definitions WHERE key = s.definition OFFSET 0) AS d
    UNION ALL
    SELECT community_id, key, '', '', signing_key FROM workflow.definitions WHERE signing_key IS NOT NULL
) AS q;
GRANT SELECT ON workflow.stored_secrets TO apiary_ingest;

-- Incoming webhooks
-- =================

-- The channels that can have webhooks.
CREATE OR REPLACE VIEW workflow.webhook_channels AS
SELECT community_id, id, h, archived_at IS NOT NULL AS archived, name, deleted_at IS NOT NULL AS deleted
FROM ingest.channels WHERE type <> 'dm';
GRANT SELECT ON workflow.webhook_channels TO apiary_workflow;

-- A thread ends with its first message, because the channel would not show later replies.
CREATE OR REPLACE VIEW workflow.live_webhook_threads AS
SELECT t.webhook, t.key, t.root, t.resolved FROM workflow.webhook_threads t JOIN workflow.webhooks w ON w.id = t.webhook
WHERE t.expires_at > now()
    AND EXISTS (SELECT FROM workflow.live_events e WHERE e.community_id = w.community_id AND e.id = t.root OFFSET 0);
GRANT SELECT ON workflow.live_webhook_threads TO apiary_workflow;
