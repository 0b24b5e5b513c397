-- Notifications by Web Push and email (ADR 92). The workflow service owns these tables.

-- +goose Up

-- A community's row is created on first use. The keys are its VAPID pair (RFC 8292), in base64url.
CREATE TABLE workflow.notification_settings (
    community_id bigint  PRIMARY KEY,
    public_key   text    NOT NULL,
    private_key  text    NOT NULL,
    hide_text    boolean NOT NULL DEFAULT false
);

-- One row per user who has saved a preference, a device or an address. Its lock serializes the
-- user's changes. keywords and watched repeat parts of preferences for workflow.may_notify.
CREATE TABLE workflow.subscribers (
    community_id bigint      NOT NULL,
    pubkey       bytea       NOT NULL CHECK (octet_length(pubkey) = 32),
    base_url     text        NOT NULL,              -- where the user last reached the community
    preferences  jsonb       NOT NULL DEFAULT '{}',
    keywords     text[]      NOT NULL DEFAULT '{}', -- in lowercase
    watched      text[]      NOT NULL DEFAULT '{}', -- h values of the channels with the level "all"
    active_at    timestamptz,                       -- the latest report from an app in use
    active_until timestamptz,
    created_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, pubkey)
) WITH (fillfactor = 70);
CREATE INDEX subscribers_watching ON workflow.subscribers (community_id) WHERE keywords <> '{}' OR watched <> '{}';

-- Push subscriptions. id is derived from endpoint, so a browser belongs to one user at a time.
CREATE TABLE workflow.devices (
    community_id bigint      NOT NULL,
    id           text        NOT NULL,
    pubkey       bytea       NOT NULL,
    name         text        NOT NULL,
    endpoint     text        NOT NULL,
    p256dh       text        NOT NULL,
    auth         text        NOT NULL,
    failures     integer     NOT NULL DEFAULT 0, -- consecutive
    retry_at     timestamptz,
    created_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, id),
    FOREIGN KEY (community_id, pubkey) REFERENCES workflow.subscribers ON DELETE CASCADE
);
CREATE INDEX devices_user ON workflow.devices (pubkey, community_id);

-- Verified addresses, in lowercase.
CREATE TABLE workflow.email_addresses (
    community_id bigint      NOT NULL,
    pubkey       bytea       NOT NULL,
    address      text        NOT NULL,
    token        text        NOT NULL, -- the secret in the unsubscribe link
    subscribed   boolean     NOT NULL DEFAULT true,
    mail_after   timestamptz NOT NULL DEFAULT now(), -- spaces digests, and is the lease of one being sent
    verified_at  timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, pubkey),
    FOREIGN KEY (community_id, pubkey) REFERENCES workflow.subscribers ON DELETE CASCADE
);
CREATE INDEX email_addresses_token ON workflow.email_addresses (token);

-- One row per verification email, kept for a day to enforce the limits. pubkey, address and code
-- are erased once the code is used, replaced or withdrawn.
CREATE TABLE workflow.email_codes (
    community_id bigint      NOT NULL,
    id           uuid        NOT NULL,
    requester    bytea       NOT NULL, -- SHA-256 of the key
    mailbox      bytea       NOT NULL, -- SHA-256 of the address, without dots and subaddress
    is_member    boolean     NOT NULL,
    pubkey       bytea,
    address      text,
    code         text,
    attempts     integer     NOT NULL DEFAULT 0,
    created_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, id)
);

-- The messages that wait for a user's next digest. No row holds message text.
CREATE TABLE workflow.digest_items (
    community_id bigint      NOT NULL,
    pubkey       bytea       NOT NULL,
    message      bytea       NOT NULL,
    reasons      integer     NOT NULL,
    created_at   timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (community_id, pubkey, message),
    FOREIGN KEY (community_id, pubkey) REFERENCES workflow.email_addresses ON DELETE CASCADE
);

-- The events that have neither expired nor vanished, as in access.Live. Only other views read it.
CREATE VIEW workflow.live_events AS
SELECT e.community_id, e.seq, e.id, e.pubkey, e.kind, e.channel_id, e.committed_at, e.in_thread, e.imported, e.body
FROM ingest.events e
WHERE (e.expires_at IS NULL OR e.expires_at > extract(epoch FROM now()))
    AND NOT EXISTS (SELECT FROM ingest.vanished v
        WHERE v.community_id = e.community_id AND v.pubkey = e.pubkey AND v.until >= e.created_at OFFSET 0);

-- The messages that can still cause a notification. edit is the body of the latest edit, and profile
-- that of the author's kind 0 event. payer is the author, or its owner if it is an agent. The kinds
-- must match api.MessageKinds. It checks no reader's access.
CREATE VIEW workflow.recent_messages AS
SELECT e.community_id, e.seq, e.id, e.committed_at, e.in_thread, e.body,
    ch.id AS channel_id, ch.h, ch.name AS channel_name, ch.type = 'dm' AS in_conversation,
    (SELECT r.root_id FROM ingest.replies r WHERE r.community_id = e.community_id AND r.id = e.id) AS root_id,
    coalesce((SELECT a.owner FROM ingest.agents a
        WHERE a.community_id = e.community_id AND a.pubkey = e.pubkey AND NOT a.provisional), e.pubkey) AS payer,
    (SELECT x.body FROM ingest.event_tags t
        CROSS JOIN LATERAL (
            SELECT * FROM workflow.live_events x WHERE x.community_id = t.community_id AND x.seq = t.seq OFFSET 0) AS x
        WHERE t.key = (SELECT ingest.author_key(sha256(c.index_salt || 'e'::bytea || ingest.tag_key(e.id)))
                FROM ingest.communities c WHERE c.id = e.community_id)
            AND t.community_id = e.community_id AND t.kind = 40003 AND x.channel_id = e.channel_id
        ORDER BY t.ord DESC LIMIT 1) AS edit,
    (SELECT p.body FROM ingest.addresses a
        CROSS JOIN LATERAL (
            SELECT * FROM workflow.live_events p WHERE p.community_id = a.community_id AND p.id = a.id OFFSET 0) AS p
        WHERE a.community_id = e.community_id AND a.kind = 0 AND a.pubkey = e.pubkey LIMIT 1) AS profile
FROM workflow.live_events e
CROSS JOIN LATERAL (
    SELECT * FROM ingest.channels ch WHERE ch.community_id = e.community_id AND ch.id = e.channel_id OFFSET 0) AS ch
-- Adding 0 keeps the planner from choosing the index on kind.
WHERE e.kind + 0 IN (9, 40002, 40008, 45001, 45003, 46010) AND NOT e.imported
    AND e.committed_at > now() - interval '7 days';

-- The subscribers who have a device or want email.
CREATE VIEW workflow.reachable_subscribers AS
SELECT s.community_id, s.pubkey, s.preferences, s.keywords, s.watched FROM workflow.subscribers s
WHERE EXISTS (SELECT FROM workflow.devices d WHERE d.community_id = s.community_id AND d.pubkey = s.pubkey OFFSET 0)
    OR EXISTS (SELECT FROM workflow.email_addresses a
        WHERE a.community_id = s.community_id AND a.pubkey = s.pubkey AND a.subscribed OFFSET 0);

-- The addresses that a community's sign-in provider has verified.
CREATE VIEW workflow.provider_addresses AS
SELECT community_id, pubkey, verified_email AS address FROM ingest.people WHERE verified_email <> '';

-- The keys whose lease ran out in the last week without being ended, as when the provider is down.
CREATE VIEW workflow.overdue_leases AS
SELECT community_id, pubkey FROM ingest.leases WHERE until BETWEEN now() - interval '7 days' AND now();

-- +goose StatementBegin
-- Returns a user's role in a community: '' for an admitted non-member, and NULL for a user who is
-- not admitted. It does not check whether the community is archived.
CREATE FUNCTION workflow.community_role(community bigint, user_key bytea)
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

-- Whether a user can read a message's channel, and has not read the message.
CREATE FUNCTION workflow.is_unread(community bigint, channel bigint, user_key bytea, message bytea)
RETURNS boolean LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN workflow.channel_role(community, channel, user_key, false) IS NOT NULL
        AND NOT ingest.has_read(community, user_key, message);
END
$$;

-- The users who follow a thread, as of the reply with the given seq: the authors of the root and of
-- the newest 1,000 replies, the subscribers whom those mention, and the users who marked it unread.
CREATE FUNCTION workflow.thread_followers(community bigint, channel bigint, root bytea, upto bigint)
RETURNS SETOF bytea LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET jit = off AS $$
BEGIN
    RETURN QUERY
    WITH thread AS MATERIALIZED (
        SELECT e.pubkey, e.tag_keys FROM (
            SELECT root UNION ALL
            (SELECT r.id FROM ingest.replies r WHERE r.community_id = community AND r.root_id = root
                ORDER BY r.created_at DESC, r.id LIMIT 1000)
        ) AS q (id)
        CROSS JOIN LATERAL (SELECT * FROM ingest.events e WHERE e.community_id = community AND e.id = q.id OFFSET 0) AS e
        WHERE e.seq < upto
    )
    SELECT t.pubkey FROM thread t
    UNION
    SELECT s.pubkey FROM (
        SELECT s.pubkey, ingest.index_key(community, 'p', ingest.tag_key(s.pubkey)) AS key
        FROM workflow.subscribers s WHERE s.community_id = community OFFSET 0
    ) AS s
    JOIN (SELECT unnest(t.tag_keys) AS key, t.tag_keys FROM thread t) AS t ON t.key = s.key
    WHERE ingest.index_key(community, '~', ingest.tag_key(s.pubkey)) <> ALL (t.tag_keys) -- eventlog.AttributionTag
    UNION
    SELECT p.pubkey FROM ingest.read_positions p
    WHERE p.root_id = root AND p.channel_id = channel AND p.community_id > 0 AND p.rewound_at IS NOT NULL;
END
$$;

-- Whether some new messages could notify anyone. It runs for every message, so it errs toward true
-- instead of checking access and preferences. channels has their h values, mentioned the keys in
-- their p tags, and content their text in lowercase. content is NULL if that summary is incomplete.
CREATE FUNCTION workflow.may_notify(community bigint, channels text[], mentioned bytea[], content text)
RETURNS boolean LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET jit = off AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM workflow.devices WHERE community_id = community)
        AND NOT EXISTS (SELECT FROM workflow.email_addresses WHERE community_id = community AND subscribed)
    THEN
        RETURN false;
    END IF;
    RETURN content IS NULL
        OR EXISTS (SELECT FROM (
                SELECT unnest(mentioned) UNION ALL
                SELECT m.pubkey FROM unnest(channels) AS q (h) CROSS JOIN LATERAL (
                    SELECT * FROM ingest.channels ch WHERE ch.community_id = community AND ch.h = q.h OFFSET 0) AS ch
                CROSS JOIN LATERAL (SELECT * FROM ingest.channel_members m
                    WHERE m.community_id = community AND m.channel_id = ch.id AND ch.type = 'dm' OFFSET 0) AS m
            ) AS named (pubkey)
            WHERE EXISTS (SELECT FROM workflow.reachable_subscribers s
                WHERE s.community_id = community AND s.pubkey = named.pubkey OFFSET 0))
        OR EXISTS (SELECT FROM workflow.reachable_subscribers s
            WHERE s.community_id = community AND (s.keywords <> '{}' OR s.watched <> '{}')
                AND (s.watched && channels OR EXISTS (SELECT FROM unnest(s.keywords) k WHERE strpos(content, k) > 0)));
END
$$;
-- +goose StatementEnd

GRANT SELECT, INSERT, UPDATE, DELETE ON workflow.notification_settings, workflow.subscribers, workflow.devices,
    workflow.email_addresses, workflow.email_codes, workflow.digest_items TO apiary_workflow;
GRANT SELECT ON workflow.recent_messages, workflow.reachable_subscribers, workflow.provider_addresses,
    workflow.overdue_leases TO apiary_workflow;
REVOKE ALL ON FUNCTION workflow.community_role, workflow.is_unread, workflow.thread_followers, workflow.may_notify
    FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.community_role, workflow.is_unread, workflow.thread_followers, workflow.may_notify
    TO apiary_workflow;
