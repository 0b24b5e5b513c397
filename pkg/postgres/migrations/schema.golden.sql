-- The schema after all migrations, from pg_dump --schema-only. Do not edit.
-- Regenerate with: go test ./pkg/postgres/migrations -update (through tools/pgtmp)

CREATE SCHEMA audit;

CREATE SCHEMA commitlog;

CREATE SCHEMA ingest;

CREATE SCHEMA media;

CREATE SCHEMA search;

CREATE SCHEMA workflow;

CREATE TYPE workflow.river_job_state AS ENUM (
    'available',
    'cancelled',
    'completed',
    'discarded',
    'pending',
    'retryable',
    'running',
    'scheduled'
);

CREATE FUNCTION audit.prune(community bigint) RETURNS boolean
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    WITH deleted AS (
        DELETE FROM audit.entries WHERE community_id = community
            AND seq < (SELECT min(seq) + 10000 FROM audit.entries WHERE community_id = community)
            AND seq < (SELECT (details ->> 'before')::bigint FROM audit.entries
                WHERE community_id = community AND action = 'log.pruned' ORDER BY seq DESC LIMIT 1)
            AND seq < (SELECT size FROM audit.checkpoints
                WHERE community_id = community AND created_at < now() - interval '720 hours'
                ORDER BY created_at DESC LIMIT 1)
        RETURNING 1
    )
    SELECT count(*) > 0 FROM deleted
$$;

CREATE FUNCTION audit.purge(community bigint) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    IF EXISTS (SELECT FROM audit.communities WHERE id = community) THEN
        RAISE insufficient_privilege USING MESSAGE = 'the community has not been deleted';
    END IF;
    -- Waits for appends in flight, which lock this row through the foreign key.
    PERFORM FROM audit.logs WHERE community_id = community FOR UPDATE;
    DELETE FROM audit.entries WHERE community_id = community
        AND seq < (SELECT min(seq) + 10000 FROM audit.entries WHERE community_id = community);
    IF FOUND THEN
        RETURN false;
    END IF;
    DELETE FROM audit.checkpoints WHERE community_id = community
        AND first_hash < (SELECT min(first_hash) + 50000 FROM audit.checkpoints WHERE community_id = community);
    IF FOUND THEN
        RETURN false;
    END IF;
    DELETE FROM audit.logs WHERE community_id = community;
    RETURN true;
END
$$;

CREATE FUNCTION commitlog.append_audit(records bytea) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    WITH batch AS (INSERT INTO commitlog.batches (audit) VALUES (records) RETURNING id)
    INSERT INTO commitlog.deliveries (consumer, batch_id)
    SELECT c.name, batch.id FROM batch, commitlog.consumers c WHERE c.wants_audit
$$;

CREATE FUNCTION commitlog.requeue_dead_letters(consumer_name text) RETURNS bigint
    LANGUAGE sql
    AS $$
    WITH dead AS (
        DELETE FROM commitlog.dead_letters WHERE consumer = consumer_name RETURNING batch_id
    ), requeued AS (
        INSERT INTO commitlog.deliveries AS d (consumer, batch_id)
        SELECT DISTINCT consumer_name, batch_id FROM dead
        ON CONFLICT (consumer, batch_id) DO UPDATE SET items = NULL, attempts = d.attempts + 1
        RETURNING 1
    )
    SELECT count(*) FROM requeued
$$;

CREATE FUNCTION ingest.backup_running() RETURNS boolean
    LANGUAGE sql
    AS $$
    SELECT pg_advisory_xact_lock(hashtext('ingest.backup'), 1);
    SELECT NOT pg_try_advisory_xact_lock(hashtext('ingest.backup'), 0);
$$;

CREATE FUNCTION ingest.begin_backup() RETURNS void
    LANGUAGE sql
    AS $$ SELECT pg_advisory_xact_lock_shared(hashtext('ingest.backup'), 0) $$;

CREATE FUNCTION ingest.drop_empty_partition(before timestamp with time zone) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET lock_timeout TO '200ms'
    AS $_$
DECLARE
    events regclass;
    tags regclass;
BEGIN
    PERFORM pg_advisory_xact_lock(hashtext('ingest.ensure_event_partitions'));
    SELECT c.oid, t INTO events, tags
    FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid, to_regclass('ingest.event_tags' || right(c.relname, 9)) t
    WHERE i.inhparent = 'ingest.events'::regclass AND c.relname ~ '^events_y\d{4}m\d\d$'
        AND c.relname < to_char(before AT TIME ZONE 'UTC', '"events_y"YYYY"m"MM')
        AND pg_relation_size(c.oid) + pg_relation_size(t) = 0
    ORDER BY c.relname LIMIT 1;
    IF NOT FOUND OR ingest.backup_running() THEN
        RETURN false;
    END IF;
    EXECUTE format('LOCK ONLY ingest.events, ONLY ingest.event_tags, %s, %s', events, tags);
    IF pg_relation_size(events) + pg_relation_size(tags) > 0 THEN
        RETURN false;
    END IF;
    EXECUTE format('DROP TABLE %s, %s', events, tags);
    RETURN true;
EXCEPTION WHEN lock_not_available THEN
    RETURN false; -- waiting longer would stall all queries
END
$_$;

CREATE FUNCTION ingest.ensure_event_partitions(from_time timestamp with time zone, months integer) RETURNS integer
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
    month_start timestamptz := date_trunc('month', from_time AT TIME ZONE 'UTC') AT TIME ZONE 'UTC';
    next_start  timestamptz;
    parent      text;
    child       text;
    created     integer := 0;
BEGIN
    IF months < 1 OR months > 120 THEN
        RAISE EXCEPTION 'months must be between 1 and 120, not %', months;
    END IF;
    PERFORM pg_advisory_xact_lock(hashtext('ingest.ensure_event_partitions'));
    FOR i IN 1..months LOOP
        next_start := (month_start AT TIME ZONE 'UTC' + interval '1 month') AT TIME ZONE 'UTC';
        FOREACH parent IN ARRAY ARRAY['events', 'event_tags'] LOOP
            child := parent || to_char(month_start AT TIME ZONE 'UTC', '"_y"YYYY"m"MM');
            IF to_regclass('ingest.' || quote_ident(child)) IS NULL THEN
                BEGIN
                    EXECUTE format('CREATE TABLE ingest.%I PARTITION OF ingest.%I FOR VALUES FROM (%s) TO (%s)',
                        child, parent, extract(epoch FROM month_start)::bigint, extract(epoch FROM next_start)::bigint);
                    created := created + 1;
                EXCEPTION WHEN check_violation THEN
                    NULL;
                END;
            END IF;
        END LOOP;
        month_start := next_start;
    END LOOP;
    RETURN created;
END
$$;

CREATE FUNCTION ingest.has_tag(community bigint, created bigint, event bytea, tag text, key bytea) RETURNS boolean
    LANGUAGE plpgsql STABLE STRICT
    AS $$
BEGIN
    RETURN EXISTS (SELECT FROM ingest.event_tags t WHERE t.community_id = community AND t.name = tag
        AND t.value = key AND t.created_at = created AND t.id = event);
END
$$;

CREATE FUNCTION ingest.tag_key(id bytea) RETURNS bytea
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    RETURN ('\x02'::bytea || id);

CREATE FUNCTION media.blob_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF TG_OP <> 'INSERT' THEN
        UPDATE media.communities SET blobs = blobs - 1, bytes = bytes - OLD.quota_bytes
        WHERE id = OLD.community_id;
        -- The delay lets a download that has just read the row open the object.
        INSERT INTO media.garbage VALUES (OLD.object_key, now() + interval '1 minute');
    END IF;
    IF TG_OP <> 'DELETE' THEN
        UPDATE media.communities SET blobs = blobs + 1, bytes = bytes + NEW.quota_bytes
        WHERE id = NEW.community_id;
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION media.block_blob(community bigint, hash bytea) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    SELECT media.lock_community(community);
    INSERT INTO media.blocked VALUES (community, hash) ON CONFLICT DO NOTHING;
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash;
$$;

CREATE FUNCTION media.expire_blob(community bigint, hash bytea, last_upload bigint) RETURNS boolean
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    PERFORM media.lock_community(community);
    DELETE FROM media.uploads WHERE community_id = community AND sha256 = hash
        AND last_upload >= (SELECT a.signed_at FROM media.blob_ages a
            WHERE a.community_id = community AND a.sha256 = hash);
    RETURN FOUND;
END
$$;

CREATE FUNCTION media.lock_community(community bigint) RETURNS void
    LANGUAGE sql
    AS $$
    INSERT INTO media.communities AS c VALUES (community) ON CONFLICT (id) DO UPDATE SET blobs = c.blobs WHERE false
$$;

CREATE FUNCTION media.pack_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        UPDATE media.communities SET bytes = bytes + NEW.size WHERE id = NEW.community_id;
    ELSE
        UPDATE media.communities SET bytes = bytes - OLD.size WHERE id = OLD.community_id;
        -- The delay lets a fetch that has read the row download the pack.
        INSERT INTO media.garbage VALUES (OLD.object_key, now() + interval '1 hour');
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION media.upload_changed() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        INSERT INTO media.key_usage AS k VALUES (NEW.community_id, NEW.pubkey, 1, NEW.quota_bytes)
        ON CONFLICT (community_id, pubkey) DO UPDATE SET blobs = k.blobs + 1, bytes = k.bytes + NEW.quota_bytes;
    ELSE
        DELETE FROM media.key_usage WHERE community_id = OLD.community_id AND pubkey = OLD.pubkey AND blobs = 1;
        UPDATE media.key_usage SET blobs = blobs - 1, bytes = bytes - OLD.quota_bytes
        WHERE community_id = OLD.community_id AND pubkey = OLD.pubkey;
        DELETE FROM media.blobs WHERE community_id = OLD.community_id AND sha256 = OLD.sha256
            AND NOT EXISTS (SELECT FROM media.uploads u
                WHERE u.community_id = OLD.community_id AND u.sha256 = OLD.sha256);
    END IF;
    RETURN NULL;
END
$$;

CREATE FUNCTION search.record_deletion() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    INSERT INTO search.deletions (community_id, created_at, id)
    SELECT c.id, OLD.created_at, OLD.id FROM ingest.communities c
    WHERE c.id = OLD.community_id AND c.deleting_at IS NULL;
    RETURN NULL;
END
$$;

CREATE FUNCTION search.request_rebuild(community bigint) RETURNS void
    LANGUAGE sql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
    INSERT INTO search.rebuilds (community_id) VALUES (community)
    ON CONFLICT (community_id) DO UPDATE SET created_at = DEFAULT, id = DEFAULT, scanned = DEFAULT
$$;

CREATE FUNCTION search.terms(words text, community_id bigint, channel_id bigint, author integer) RETURNS tsvector
    LANGUAGE sql IMMUTABLE PARALLEL SAFE
    RETURN array_to_tsvector(array_remove(string_to_array((((((words || ' !t'::text) || (community_id)::text) || COALESCE((' !c'::text || (channel_id)::text), ''::text)) || ' !a'::text) || (author)::text), ' '::text), ''::text));

CREATE TABLE workflow.runs (
    id uuid NOT NULL,
    community_id bigint NOT NULL,
    definition uuid NOT NULL,
    version bytea NOT NULL,
    trigger json NOT NULL,
    author bytea,
    payload_hash bytea,
    chain uuid,
    status text DEFAULT 'pending'::text NOT NULL,
    revision integer DEFAULT 0 NOT NULL,
    state json DEFAULT '{}'::json NOT NULL,
    outbox json,
    triggered_at timestamp with time zone DEFAULT now() NOT NULL,
    created_at timestamp with time zone DEFAULT clock_timestamp() NOT NULL,
    started_at timestamp with time zone,
    step_started_at timestamp with time zone,
    completed_at timestamp with time zone
);

CREATE FUNCTION workflow.backlog_full(definition_key uuid) RETURNS boolean
    LANGUAGE sql STABLE
    RETURN (EXISTS (SELECT FROM workflow.runs WHERE ((runs.definition = backlog_full.definition_key) AND (runs.completed_at IS NULL)) OFFSET 9999));

CREATE FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean) RETURNS text
    LANGUAGE plpgsql STABLE SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
    RETURN (
        SELECT coalesce(m.role, CASE WHEN ch.visibility = 'open' AND NOT EXISTS (SELECT FROM ingest.community_members
            WHERE community_id = community AND pubkey = user_key AND role = 'guest') THEN '' END)
        FROM ingest.channels ch
        JOIN ingest.communities c ON c.id = ch.community_id AND c.archived_at IS NULL
        LEFT JOIN ingest.channel_members m
            ON m.community_id = community AND m.channel_id = channel AND m.pubkey = user_key
        WHERE ch.community_id = community AND ch.id = channel
            AND (c.access <> 'closed'
                OR EXISTS (SELECT FROM ingest.effective_members WHERE community_id = community AND pubkey = user_key))
            AND NOT EXISTS (SELECT FROM ingest.effective_bans WHERE community_id = community AND pubkey = user_key)
            AND NOT (writing AND (ch.archived_at IS NOT NULL
                OR EXISTS (SELECT FROM ingest.effective_timeouts WHERE community_id = community AND pubkey = user_key))));
END
$$;

CREATE FUNCTION workflow.river_job_state_in_bitmask(bitmask bit, state workflow.river_job_state) RETURNS boolean
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT CASE state
        WHEN 'available' THEN get_bit(bitmask, 7)
        WHEN 'cancelled' THEN get_bit(bitmask, 6)
        WHEN 'completed' THEN get_bit(bitmask, 5)
        WHEN 'discarded' THEN get_bit(bitmask, 4)
        WHEN 'pending'   THEN get_bit(bitmask, 3)
        WHEN 'retryable' THEN get_bit(bitmask, 2)
        WHEN 'running'   THEN get_bit(bitmask, 1)
        WHEN 'scheduled' THEN get_bit(bitmask, 0)
        ELSE 0
    END = 1;
$$;

CREATE TABLE audit.checkpoints (
    community_id bigint NOT NULL,
    first_hash bigint NOT NULL,
    size bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    note text NOT NULL,
    hashes bytea NOT NULL
);
ALTER TABLE ONLY audit.checkpoints ALTER COLUMN hashes SET STORAGE EXTERNAL;

CREATE TABLE ingest.communities (
    id bigint NOT NULL,
    name text DEFAULT ''::text NOT NULL,
    description text DEFAULT ''::text NOT NULL,
    icon text DEFAULT ''::text NOT NULL,
    access text DEFAULT 'closed'::text NOT NULL,
    acl_version bigint DEFAULT 1 NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    min_pow smallint DEFAULT 0 NOT NULL,
    unknown_kinds text DEFAULT 'allow'::text NOT NULL,
    uuid uuid DEFAULT gen_random_uuid() NOT NULL,
    archived_at timestamp with time zone,
    deleting_at timestamp with time zone,
    agents text DEFAULT 'admit'::text NOT NULL,
    members_due_at timestamp with time zone,
    quotas jsonb DEFAULT '{}'::jsonb NOT NULL,
    retention_days integer DEFAULT 0 NOT NULL,
    retention_due_at timestamp with time zone,
    retention_started_at timestamp with time zone,
    outgoing_webhooks boolean DEFAULT false NOT NULL,
    CONSTRAINT communities_access_check CHECK ((access = ANY (ARRAY['open'::text, 'closed'::text, 'public'::text]))),
    CONSTRAINT communities_agents_check CHECK ((agents = ANY (ARRAY['admit'::text, 'refuse'::text]))),
    CONSTRAINT communities_deleting_check CHECK (((deleting_at IS NULL) OR (archived_at IS NOT NULL))),
    CONSTRAINT communities_min_pow_check CHECK (((min_pow >= 0) AND (min_pow <= 64))),
    CONSTRAINT communities_retention_days_check CHECK ((retention_days >= 0)),
    CONSTRAINT communities_unknown_kinds_check CHECK ((unknown_kinds = ANY (ARRAY['allow'::text, 'registry-only'::text])))
);

CREATE VIEW audit.communities AS
 SELECT communities.id,
    ('apiary/'::text || communities.uuid) AS log_name
   FROM ingest.communities
  WHERE (communities.deleting_at IS NULL)
UNION ALL
 SELECT (0)::bigint AS id,
    'apiary/relay'::text AS log_name;

CREATE TABLE audit.entries (
    community_id bigint NOT NULL,
    seq bigint NOT NULL,
    "time" timestamp with time zone NOT NULL,
    action text NOT NULL COLLATE pg_catalog."C",
    actor bytea,
    object_type text NOT NULL,
    object_id text NOT NULL,
    channel text NOT NULL,
    event_id bytea,
    details json,
    nonce text NOT NULL,
    prev bytea NOT NULL,
    hash bytea NOT NULL,
    idempotency_key text NOT NULL COLLATE pg_catalog."C"
);

CREATE TABLE audit.logs (
    community_id bigint NOT NULL,
    key_salt bytea NOT NULL
);

CREATE TABLE commitlog.batches (
    id bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    audit bytea
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='5000');

ALTER TABLE commitlog.batches ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME commitlog.batches_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE commitlog.consumers (
    name text NOT NULL,
    wants_envelopes boolean DEFAULT false NOT NULL,
    wants_audit boolean DEFAULT false NOT NULL,
    dropped_batches bigint DEFAULT 0 NOT NULL,
    wants_imports boolean DEFAULT false NOT NULL
);

CREATE TABLE commitlog.dead_letters (
    batch_id bigint NOT NULL,
    consumer text NOT NULL,
    item integer NOT NULL,
    error text NOT NULL,
    failed_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE commitlog.deliveries (
    consumer text NOT NULL,
    batch_id bigint NOT NULL,
    available_at timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    items integer[]
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='5000');

CREATE TABLE commitlog.messages (
    batch_id bigint NOT NULL,
    partition integer NOT NULL,
    envelopes bytea NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0.01', autovacuum_vacuum_threshold='5000');
ALTER TABLE ONLY commitlog.messages ALTER COLUMN envelopes SET STORAGE MAIN;
ALTER TABLE ONLY commitlog.messages ALTER COLUMN envelopes SET COMPRESSION lz4;

CREATE TABLE commitlog.purges (
    consumer text NOT NULL,
    id bigint NOT NULL,
    community_id bigint NOT NULL,
    pubkey bytea,
    until bigint NOT NULL,
    last_batch_id bigint NOT NULL,
    available_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT purges_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

ALTER TABLE commitlog.purges ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME commitlog.purges_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE ingest.address_tombstones (
    community_id bigint NOT NULL,
    kind integer NOT NULL,
    pubkey bytea NOT NULL,
    d bytea NOT NULL,
    until bigint NOT NULL,
    deletion_id bytea NOT NULL
);

CREATE TABLE ingest.addresses (
    community_id bigint NOT NULL,
    kind integer NOT NULL,
    pubkey bytea NOT NULL,
    d bytea NOT NULL,
    created_at bigint NOT NULL,
    id bytea NOT NULL
);

CREATE TABLE ingest.agents (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    owner bytea NOT NULL,
    until timestamp with time zone,
    attested_at timestamp with time zone DEFAULT now() NOT NULL,
    provisional boolean DEFAULT false NOT NULL,
    CONSTRAINT agents_check CHECK (((octet_length(owner) = 32) AND (owner <> pubkey))),
    CONSTRAINT agents_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE TABLE ingest.allowed_kinds (
    community_id bigint NOT NULL,
    kind integer NOT NULL,
    CONSTRAINT allowed_kinds_kind_check CHECK (((kind >= 0) AND (kind <= 65535)))
);

CREATE TABLE ingest.api_tokens (
    community_id bigint NOT NULL,
    id text NOT NULL,
    secret_hash bytea NOT NULL,
    issuer bytea NOT NULL,
    name text NOT NULL,
    scopes text[] NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    last_used_at timestamp with time zone,
    channel_ids bigint[] NOT NULL,
    CONSTRAINT api_tokens_issuer_check CHECK ((octet_length(issuer) = 32)),
    CONSTRAINT api_tokens_secret_hash_check CHECK ((octet_length(secret_hash) = 32))
);

CREATE TABLE ingest.archived_identities (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    CONSTRAINT archived_identities_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE TABLE ingest.attachments (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL,
    event_id bytea NOT NULL,
    edited_id bytea,
    channel_id bigint,
    pubkey bytea NOT NULL,
    kind integer NOT NULL,
    created_at bigint NOT NULL,
    expires_at bigint
);

CREATE TABLE ingest.backup_state (
    id integer NOT NULL,
    snapshot_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT backup_state_id_check CHECK ((id = 1))
);

CREATE TABLE ingest.banned_events (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT banned_events_id_check CHECK ((octet_length(id) = 32))
);

CREATE TABLE ingest.banned_pubkeys (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone,
    CONSTRAINT banned_pubkeys_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE TABLE ingest.blocked_networks (
    community_id bigint NOT NULL,
    network cidr NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE ingest.channel_files (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL
);

CREATE TABLE ingest.channel_invites (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    code_hash bytea NOT NULL,
    created_by bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT channel_invites_code_hash_check CHECK ((octet_length(code_hash) = 32)),
    CONSTRAINT channel_invites_created_by_check CHECK ((octet_length(created_by) = 32))
);

CREATE TABLE ingest.channel_members (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    role text NOT NULL,
    added_at timestamp with time zone DEFAULT now() NOT NULL,
    hidden_at timestamp with time zone,
    added_by bytea,
    CONSTRAINT channel_members_added_by_check CHECK ((octet_length(added_by) = 32)),
    CONSTRAINT channel_members_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT channel_members_role_check CHECK ((role = ANY (ARRAY['owner'::text, 'admin'::text, 'member'::text, 'guest'::text, 'bot'::text])))
);

CREATE SEQUENCE ingest.channel_versions
    START WITH 268435456
    INCREMENT BY 268435456
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE ingest.channels (
    community_id bigint NOT NULL,
    id bigint NOT NULL,
    h text NOT NULL COLLATE pg_catalog."C",
    name text DEFAULT ''::text NOT NULL,
    about text DEFAULT ''::text NOT NULL,
    picture text DEFAULT ''::text NOT NULL,
    visibility text DEFAULT 'open'::text NOT NULL,
    acl_version bigint DEFAULT nextval('ingest.channel_versions'::regclass) NOT NULL,
    created_by bytea NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    archived_at timestamp with time zone,
    banner text DEFAULT ''::text NOT NULL,
    type text DEFAULT 'stream'::text NOT NULL,
    topic text DEFAULT ''::text NOT NULL,
    purpose text DEFAULT ''::text NOT NULL,
    ttl_seconds integer,
    ttl_deadline timestamp with time zone,
    previous_required boolean DEFAULT false NOT NULL,
    restricted boolean DEFAULT false NOT NULL,
    closed boolean DEFAULT false NOT NULL,
    snapshot_due boolean DEFAULT true NOT NULL,
    participants bytea,
    members_due_at timestamp with time zone,
    retention_days integer,
    CONSTRAINT channels_check CHECK (((ttl_deadline IS NULL) = (ttl_seconds IS NULL))),
    CONSTRAINT channels_created_by_check CHECK ((octet_length(created_by) = 32)),
    CONSTRAINT channels_dm_check CHECK (((participants IS NOT NULL) = (type = 'dm'::text))),
    CONSTRAINT channels_h_check CHECK ((h ~ '^[A-Za-z0-9_-]{1,64}$'::text)),
    CONSTRAINT channels_participants_check CHECK ((octet_length(participants) = 32)),
    CONSTRAINT channels_retention_days_check CHECK ((retention_days >= 0)),
    CONSTRAINT channels_ttl_seconds_check CHECK ((ttl_seconds > 0)),
    CONSTRAINT channels_type_check CHECK ((type = ANY (ARRAY['stream'::text, 'forum'::text, 'dm'::text, 'workflow'::text]))),
    CONSTRAINT channels_visibility_check CHECK ((visibility = ANY (ARRAY['open'::text, 'private'::text])))
);

ALTER TABLE ingest.channels ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME ingest.channels_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE ingest.commands (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT commands_id_check CHECK ((octet_length(id) = 32))
);

ALTER TABLE ingest.communities ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME ingest.communities_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE ingest.community_deletions (
    request_id text NOT NULL,
    community_id bigint NOT NULL,
    uuid uuid NOT NULL,
    owner bytea NOT NULL,
    hosts text[] NOT NULL,
    requested_at timestamp with time zone DEFAULT now() NOT NULL,
    lease_holder text DEFAULT ''::text NOT NULL,
    lease_until timestamp with time zone DEFAULT '-infinity'::timestamp with time zone NOT NULL,
    removed bigint DEFAULT 0 NOT NULL,
    finished_at timestamp with time zone,
    CONSTRAINT community_deletions_owner_check CHECK ((octet_length(owner) = 32)),
    CONSTRAINT community_deletions_request_id_check CHECK (((octet_length(request_id) >= 1) AND (octet_length(request_id) <= 128)))
);

CREATE TABLE ingest.community_hosts (
    host text NOT NULL,
    community_id bigint,
    is_primary boolean DEFAULT false NOT NULL,
    CONSTRAINT community_hosts_host_check CHECK (((host = lower(host)) AND (host <> ''::text)))
);

CREATE TABLE ingest.community_members (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    role text NOT NULL,
    added_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT community_members_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT community_members_role_check CHECK ((role = ANY (ARRAY['owner'::text, 'admin'::text, 'member'::text, 'guest'::text])))
);

CREATE TABLE ingest.decided_reports (
    community_id bigint NOT NULL,
    target_id bytea NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT decided_reports_target_id_check CHECK ((octet_length(target_id) = 32))
);

CREATE TABLE ingest.deleted_channels (
    community_id bigint NOT NULL,
    channel_id bigint NOT NULL,
    deleted_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE VIEW ingest.effective_bans AS
 SELECT b.community_id,
    b.pubkey
   FROM ingest.banned_pubkeys b
  WHERE ((b.expires_at IS NULL) OR (b.expires_at > now()))
UNION ALL
 SELECT a.community_id,
    a.pubkey
   FROM ingest.agents a
  WHERE (EXISTS ( SELECT
           FROM ingest.banned_pubkeys b
          WHERE ((b.community_id = a.community_id) AND (b.pubkey = a.owner) AND ((b.expires_at IS NULL) OR (b.expires_at > now())))
         OFFSET 0));

CREATE VIEW ingest.effective_members AS
 SELECT m.community_id,
    m.pubkey
   FROM ingest.community_members m
UNION ALL
 SELECT a.community_id,
    a.pubkey
   FROM ingest.agents a
  WHERE (((a.until IS NULL) OR (a.until > now())) AND (EXISTS ( SELECT
           FROM ingest.communities c
          WHERE ((c.id = a.community_id) AND (c.agents = 'admit'::text))
         OFFSET 0)) AND (EXISTS ( SELECT
           FROM ingest.community_members m
          WHERE ((m.community_id = a.community_id) AND (m.pubkey = a.owner) AND (m.role <> 'guest'::text))
         OFFSET 0)));

CREATE TABLE ingest.timeouts (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT timeouts_decided_by_check CHECK ((octet_length(decided_by) = 32)),
    CONSTRAINT timeouts_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE VIEW ingest.effective_timeouts AS
 SELECT t.community_id,
    t.pubkey,
    t.expires_at
   FROM ingest.timeouts t
  WHERE (t.expires_at > now())
UNION ALL
 SELECT a.community_id,
    a.pubkey,
    t.expires_at
   FROM (ingest.agents a
     CROSS JOIN LATERAL ( SELECT t_1.expires_at
           FROM ingest.timeouts t_1
          WHERE ((t_1.community_id = a.community_id) AND (t_1.pubkey = a.owner) AND (t_1.expires_at > now()))
         OFFSET 0) t);

CREATE TABLE ingest.event_ids (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    created_at bigint NOT NULL
);

CREATE TABLE ingest.event_tags (
    community_id bigint NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    value bytea NOT NULL,
    created_at bigint NOT NULL,
    id bytea NOT NULL,
    kind integer NOT NULL
)
PARTITION BY RANGE (created_at);

CREATE TABLE ingest.event_tags_default (
    community_id bigint NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    value bytea NOT NULL,
    created_at bigint NOT NULL,
    id bytea NOT NULL,
    kind integer NOT NULL
);

CREATE TABLE ingest.events (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    pubkey bytea NOT NULL,
    kind integer NOT NULL,
    created_at bigint NOT NULL,
    channel_id bigint,
    expires_at bigint,
    commit_xid xid8 DEFAULT pg_current_xact_id() NOT NULL,
    raw bytea NOT NULL,
    in_thread boolean DEFAULT false NOT NULL
)
PARTITION BY RANGE (created_at);

CREATE TABLE ingest.events_default (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    pubkey bytea NOT NULL,
    kind integer NOT NULL,
    created_at bigint NOT NULL,
    channel_id bigint,
    expires_at bigint,
    commit_xid xid8 DEFAULT pg_current_xact_id() NOT NULL,
    raw bytea NOT NULL,
    in_thread boolean DEFAULT false NOT NULL
);

CREATE TABLE ingest.http_tokens (
    community_id bigint NOT NULL,
    event_id bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    request_id text,
    CONSTRAINT http_tokens_event_id_check CHECK ((octet_length(event_id) = 32))
);

CREATE TABLE ingest.invites (
    community_id bigint NOT NULL,
    code_hash bytea NOT NULL,
    role text NOT NULL,
    created_by bytea NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    max_uses integer,
    uses integer DEFAULT 0 NOT NULL,
    CONSTRAINT invites_check CHECK (((max_uses IS NULL) OR (uses <= max_uses))),
    CONSTRAINT invites_code_hash_check CHECK ((octet_length(code_hash) = 32)),
    CONSTRAINT invites_created_by_check CHECK ((octet_length(created_by) = 32)),
    CONSTRAINT invites_max_uses_check CHECK ((max_uses > 0)),
    CONSTRAINT invites_role_check CHECK ((role = ANY (ARRAY['owner'::text, 'admin'::text, 'member'::text, 'guest'::text])))
);

CREATE TABLE ingest.journal (
    epoch bigint NOT NULL,
    sequence bigint NOT NULL,
    batch_id bigint NOT NULL,
    partition integer NOT NULL,
    published_at timestamp with time zone DEFAULT now() NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='5000');

CREATE TABLE ingest.journal_state (
    id integer NOT NULL,
    epoch bigint DEFAULT 0 NOT NULL,
    epoch_started_at timestamp with time zone DEFAULT now() NOT NULL,
    horizon_epoch bigint DEFAULT 0 NOT NULL,
    horizon_sequence bigint DEFAULT 0 NOT NULL,
    CONSTRAINT journal_state_id_check CHECK ((id = 1))
);

CREATE TABLE ingest.moderation_actions (
    community_id bigint NOT NULL,
    id bigint NOT NULL,
    action text NOT NULL,
    actor bytea NOT NULL,
    command_id bytea,
    pubkey bytea,
    event_id bytea,
    report_id bytea,
    subject text DEFAULT ''::text NOT NULL,
    reason text DEFAULT ''::text NOT NULL,
    expires_at timestamp with time zone,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT moderation_actions_actor_check CHECK ((octet_length(actor) = 32)),
    CONSTRAINT moderation_actions_command_id_check CHECK ((octet_length(command_id) = 32)),
    CONSTRAINT moderation_actions_event_id_check CHECK ((octet_length(event_id) = 32)),
    CONSTRAINT moderation_actions_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT moderation_actions_report_id_check CHECK ((octet_length(report_id) = 32))
);

ALTER TABLE ingest.moderation_actions ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME ingest.moderation_actions_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE ingest.operator_tokens (
    event_id bytea NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    request_id text,
    CONSTRAINT operator_tokens_event_id_check CHECK ((octet_length(event_id) = 32))
);

CREATE TABLE ingest.outbox (
    batch_id bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='5000');

CREATE TABLE ingest.reactions (
    community_id bigint NOT NULL,
    target_id bytea NOT NULL,
    pubkey bytea NOT NULL,
    emoji bytea NOT NULL,
    id bytea NOT NULL
);

CREATE TABLE ingest.relay_keys (
    pubkey bytea NOT NULL,
    state text NOT NULL,
    active_until timestamp with time zone,
    CONSTRAINT relay_keys_pubkey_check CHECK ((octet_length(pubkey) = 32)),
    CONSTRAINT relay_keys_state_check CHECK ((state = ANY (ARRAY['current'::text, 'retired'::text, 'stray'::text])))
);

CREATE TABLE ingest.reminders (
    community_id bigint NOT NULL,
    due_at bigint NOT NULL,
    id bytea NOT NULL,
    created_at bigint NOT NULL,
    CONSTRAINT reminders_id_check CHECK ((octet_length(id) = 32))
);

CREATE TABLE ingest.replies (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    root_id bytea NOT NULL,
    parent_id bytea NOT NULL,
    depth smallint NOT NULL,
    broadcast boolean NOT NULL,
    pubkey bytea NOT NULL,
    created_at bigint NOT NULL,
    expires_at bigint,
    CONSTRAINT replies_depth_check CHECK ((depth > 0))
);

CREATE TABLE ingest.reply_counts (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    replies integer NOT NULL,
    descendants integer NOT NULL,
    summary_at bigint NOT NULL,
    CONSTRAINT reply_counts_descendants_check CHECK ((descendants >= 0)),
    CONSTRAINT reply_counts_replies_check CHECK ((replies >= 0))
);

CREATE TABLE ingest.report_decisions (
    community_id bigint NOT NULL,
    report_id bytea NOT NULL,
    status text NOT NULL,
    action text NOT NULL,
    decided_by bytea NOT NULL,
    decided_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT report_decisions_decided_by_check CHECK ((octet_length(decided_by) = 32)),
    CONSTRAINT report_decisions_report_id_check CHECK ((octet_length(report_id) = 32)),
    CONSTRAINT report_decisions_status_check CHECK ((status = ANY (ARRAY['resolved'::text, 'dismissed'::text, 'escalated'::text])))
);

CREATE TABLE ingest.revoked_agents (
    community_id bigint NOT NULL,
    owner bytea NOT NULL,
    pubkey bytea NOT NULL,
    CONSTRAINT revoked_agents_owner_check CHECK ((octet_length(owner) = 32)),
    CONSTRAINT revoked_agents_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE TABLE ingest.tombstones (
    community_id bigint NOT NULL,
    id bytea NOT NULL,
    pubkey bytea NOT NULL,
    deletion_id bytea NOT NULL
);

CREATE TABLE ingest.vanished (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    until bigint NOT NULL,
    request_id bytea NOT NULL,
    CONSTRAINT vanished_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE TABLE media.blobs (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL,
    object_key text NOT NULL,
    size bigint NOT NULL,
    quota_bytes bigint NOT NULL,
    type text NOT NULL,
    ext text NOT NULL,
    width integer DEFAULT 0 NOT NULL,
    height integer DEFAULT 0 NOT NULL,
    duration double precision DEFAULT 0 NOT NULL,
    blurhash text DEFAULT ''::text NOT NULL,
    CONSTRAINT blobs_sha256_check CHECK ((octet_length(sha256) = 32))
);

CREATE TABLE media.uploads (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL,
    pubkey bytea NOT NULL,
    quota_bytes bigint NOT NULL,
    signed_at bigint NOT NULL,
    uploaded_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT uploads_pubkey_check CHECK ((octet_length(pubkey) = 32))
);

CREATE VIEW media.blob_ages AS
 SELECT b.community_id,
    b.sha256,
    b.size,
    ( SELECT max(GREATEST(u.signed_at, (EXTRACT(epoch FROM u.uploaded_at))::bigint)) AS max
           FROM media.uploads u
          WHERE ((u.community_id = b.community_id) AND (u.sha256 = b.sha256))) AS signed_at
   FROM media.blobs b;

CREATE TABLE media.blocked (
    community_id bigint NOT NULL,
    sha256 bytea NOT NULL,
    CONSTRAINT blocked_sha256_check CHECK ((octet_length(sha256) = 32))
);

CREATE TABLE media.communities (
    id bigint NOT NULL,
    downloads text DEFAULT 'auto'::text NOT NULL,
    attachments text DEFAULT 'local'::text NOT NULL,
    blobs bigint DEFAULT 0 NOT NULL,
    bytes bigint DEFAULT 0 NOT NULL,
    CONSTRAINT communities_attachments_check CHECK ((attachments = ANY (ARRAY['local'::text, 'any'::text]))),
    CONSTRAINT communities_downloads_check CHECK ((downloads = ANY (ARRAY['auto'::text, 'members'::text, 'public'::text])))
);

CREATE TABLE media.garbage (
    object_key text NOT NULL,
    due_at timestamp with time zone NOT NULL,
    collecting boolean DEFAULT false NOT NULL
);

CREATE TABLE media.key_usage (
    community_id bigint NOT NULL,
    pubkey bytea NOT NULL,
    blobs bigint NOT NULL,
    bytes bigint NOT NULL
);

CREATE VIEW media.live_uploads AS
 SELECT u.community_id,
    u.sha256,
    u.pubkey,
    u.quota_bytes,
    u.signed_at,
    u.uploaded_at
   FROM media.uploads u
  WHERE (NOT (EXISTS ( SELECT
           FROM ingest.vanished v
          WHERE ((v.community_id = u.community_id) AND (v.pubkey = u.pubkey) AND (v.until >= u.signed_at))
         OFFSET 0)));

CREATE VIEW media.live_blobs AS
 SELECT b.community_id,
    b.sha256,
    b.object_key,
    b.size,
    b.quota_bytes,
    b.type,
    b.ext,
    b.width,
    b.height,
    b.duration,
    b.blurhash
   FROM media.blobs b
  WHERE (EXISTS ( SELECT
           FROM media.live_uploads u
          WHERE ((u.community_id = b.community_id) AND (u.sha256 = b.sha256))
         OFFSET 0));

CREATE TABLE media.packs (
    community_id bigint NOT NULL,
    repository text NOT NULL COLLATE pg_catalog."C",
    object_key text NOT NULL,
    size bigint NOT NULL,
    sha256 bytea NOT NULL,
    pack_size bigint NOT NULL
);

CREATE TABLE media.repositories (
    community_id bigint NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    owner bytea NOT NULL,
    channel_id bigint NOT NULL,
    announcement bytea NOT NULL,
    rules jsonb NOT NULL,
    head text DEFAULT 'refs/heads/main'::text NOT NULL,
    refs jsonb DEFAULT '{}'::jsonb NOT NULL,
    pusher bytea NOT NULL,
    state_key bytea,
    repack_at timestamp with time zone,
    orphaned_at timestamp with time zone,
    former_owners bytea[] DEFAULT '{}'::bytea[] NOT NULL,
    repack_attempts integer DEFAULT 0 NOT NULL,
    default_branch text DEFAULT ''::text NOT NULL,
    CONSTRAINT repositories_owner_check CHECK ((octet_length(owner) = 32))
);

CREATE VIEW media.repository_members AS
 SELECT r.community_id,
    r.name,
    m.pubkey,
    ch.h,
    (ch.archived_at IS NOT NULL) AS archived,
        CASE
            WHEN ((m.pubkey = r.owner) OR (m.pubkey = ( SELECT a.owner
               FROM ingest.agents a
              WHERE ((a.community_id = r.community_id) AND (a.pubkey = r.owner) AND (NOT a.provisional))))) THEN 'owner'::text
            ELSE m.role
        END AS role
   FROM ((media.repositories r
     JOIN ingest.channels ch ON (((ch.community_id = r.community_id) AND (ch.id = r.channel_id))))
     JOIN ingest.channel_members m ON (((m.community_id = r.community_id) AND (m.channel_id = r.channel_id))))
  WHERE (r.orphaned_at IS NULL);

CREATE TABLE public.apiary_migrations (
    id integer NOT NULL,
    version_id bigint NOT NULL,
    is_applied boolean NOT NULL,
    tstamp timestamp without time zone DEFAULT now() NOT NULL
);

ALTER TABLE public.apiary_migrations ALTER COLUMN id ADD GENERATED BY DEFAULT AS IDENTITY (
    SEQUENCE NAME public.apiary_migrations_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE search.deletions (
    "position" bigint NOT NULL,
    community_id bigint NOT NULL,
    created_at bigint NOT NULL,
    id bytea NOT NULL
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='5000');

ALTER TABLE search.deletions ALTER COLUMN "position" ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME search.deletions_position_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);

CREATE TABLE search.documents (
    community_id bigint NOT NULL,
    created_at bigint NOT NULL,
    channel_id bigint,
    kind integer NOT NULL,
    author integer NOT NULL,
    id bytea NOT NULL,
    edit_id bytea,
    words text NOT NULL COLLATE pg_catalog."C"
);
ALTER TABLE ONLY search.documents ALTER COLUMN words SET STATISTICS 0;

CREATE TABLE search.rebuilds (
    community_id bigint NOT NULL,
    created_at bigint DEFAULT '9223372036854775807'::bigint NOT NULL,
    id bytea DEFAULT '\x'::bytea NOT NULL,
    scanned bigint DEFAULT 0 NOT NULL
);

CREATE TABLE workflow.approvals (
    ref bytea NOT NULL,
    token uuid NOT NULL,
    run_id uuid NOT NULL,
    step_id text NOT NULL,
    step_index integer NOT NULL,
    approver text NOT NULL,
    status text DEFAULT 'pending'::text NOT NULL,
    decided_by bytea,
    note text DEFAULT ''::text NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE VIEW workflow.channel_members AS
 SELECT m.community_id,
    m.channel_id,
    m.pubkey,
    m.role,
    m.added_at,
    ( SELECT e.raw
           FROM (ingest.addresses a
             JOIN ingest.events e ON (((e.community_id = a.community_id) AND (e.created_at = a.created_at) AND (e.id = a.id))))
          WHERE ((a.community_id = m.community_id) AND (a.kind = 0) AND (a.pubkey = m.pubkey))) AS profile
   FROM ingest.channel_members m;

CREATE VIEW workflow.communities AS
 SELECT communities.id,
    communities.outgoing_webhooks
   FROM ingest.communities;

CREATE TABLE workflow.definitions (
    key uuid NOT NULL,
    community_id bigint NOT NULL,
    id uuid NOT NULL,
    channel_id bigint NOT NULL,
    owner bytea NOT NULL,
    version bytea NOT NULL,
    trigger_type text NOT NULL,
    enabled boolean DEFAULT true NOT NULL,
    needs_admin boolean DEFAULT false NOT NULL,
    secret_hash bytea,
    signing_key bytea,
    next_fire_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    suspended boolean DEFAULT false NOT NULL
);

CREATE VIEW workflow.live_definitions AS
 SELECT d.key,
    d.community_id,
    d.id,
    d.channel_id,
    d.owner,
    d.version,
    d.trigger_type,
    d.enabled,
    d.needs_admin,
    d.secret_hash,
    d.signing_key,
    d.next_fire_at,
    d.created_at,
    ch.h,
    COALESCE(workflow.channel_role(d.community_id, d.channel_id, d.owner, true), ''::text) AS owner_role,
    d.suspended
   FROM (workflow.definitions d
     JOIN ingest.channels ch ON (((ch.community_id = d.community_id) AND (ch.id = d.channel_id))))
  WHERE (EXISTS ( SELECT
           FROM ingest.event_ids e
          WHERE ((e.community_id = d.community_id) AND (e.id = d.version))
         OFFSET 0));

CREATE VIEW workflow.replies AS
 SELECT replies.community_id,
    replies.id,
    replies.root_id,
    replies.parent_id
   FROM ingest.replies;

CREATE TABLE workflow.river_job (
    id bigint NOT NULL,
    state workflow.river_job_state DEFAULT 'available'::workflow.river_job_state NOT NULL,
    attempt smallint DEFAULT 0 NOT NULL,
    max_attempts smallint DEFAULT 25 NOT NULL,
    attempted_at timestamp with time zone,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    finalized_at timestamp with time zone,
    scheduled_at timestamp with time zone DEFAULT now() NOT NULL,
    priority smallint DEFAULT 1 NOT NULL,
    args jsonb NOT NULL,
    attempted_by text[],
    errors jsonb[],
    kind text NOT NULL,
    metadata jsonb DEFAULT '{}'::jsonb NOT NULL,
    queue text DEFAULT 'default'::text NOT NULL,
    tags character varying(255)[] DEFAULT '{}'::character varying[] NOT NULL,
    unique_key bytea,
    unique_states bit(8),
    CONSTRAINT finalized_or_finalized_at_null CHECK ((((finalized_at IS NULL) AND (state <> ALL (ARRAY['cancelled'::workflow.river_job_state, 'completed'::workflow.river_job_state, 'discarded'::workflow.river_job_state]))) OR ((finalized_at IS NOT NULL) AND (state = ANY (ARRAY['cancelled'::workflow.river_job_state, 'completed'::workflow.river_job_state, 'discarded'::workflow.river_job_state]))))),
    CONSTRAINT kind_length CHECK (((char_length(kind) > 0) AND (char_length(kind) < 128))),
    CONSTRAINT max_attempts_is_positive CHECK ((max_attempts > 0)),
    CONSTRAINT priority_in_range CHECK (((priority >= 1) AND (priority <= 4))),
    CONSTRAINT queue_length CHECK (((char_length(queue) > 0) AND (char_length(queue) < 128)))
);

CREATE SEQUENCE workflow.river_job_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

ALTER SEQUENCE workflow.river_job_id_seq OWNED BY workflow.river_job.id;

CREATE UNLOGGED TABLE workflow.river_leader (
    elected_at timestamp with time zone NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    leader_id text NOT NULL,
    name text DEFAULT 'default'::text NOT NULL,
    CONSTRAINT leader_id_length CHECK (((char_length(leader_id) > 0) AND (char_length(leader_id) < 128))),
    CONSTRAINT name_length CHECK ((name = 'default'::text))
);

CREATE TABLE workflow.river_migration (
    line text NOT NULL,
    version bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    CONSTRAINT line_length CHECK (((char_length(line) > 0) AND (char_length(line) < 128))),
    CONSTRAINT version_gte_1 CHECK ((version >= 1))
);

CREATE TABLE workflow.river_notification (
    id bigint NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    payload text NOT NULL,
    topic text NOT NULL,
    CONSTRAINT topic_length CHECK (((length(topic) > 0) AND (length(topic) < 128)))
);

CREATE SEQUENCE workflow.river_notification_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

ALTER SEQUENCE workflow.river_notification_id_seq OWNED BY workflow.river_notification.id;

CREATE TABLE workflow.river_queue (
    name text NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    metadata jsonb DEFAULT '{}'::jsonb NOT NULL,
    paused_at timestamp with time zone,
    updated_at timestamp with time zone DEFAULT CURRENT_TIMESTAMP NOT NULL
);

CREATE TABLE workflow.secrets (
    definition uuid NOT NULL,
    name text NOT NULL,
    origin text NOT NULL,
    value bytea NOT NULL,
    updated_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE workflow.skips (
    definition uuid NOT NULL,
    reason text NOT NULL,
    count bigint DEFAULT 1 NOT NULL,
    message bytea NOT NULL,
    message_id text NOT NULL,
    last_at timestamp with time zone DEFAULT now() NOT NULL
);

CREATE TABLE workflow.versions (
    definition uuid NOT NULL,
    version bytea NOT NULL,
    source text NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL
);

ALTER TABLE ONLY ingest.event_tags ATTACH PARTITION ingest.event_tags_default DEFAULT;

ALTER TABLE ONLY ingest.events ATTACH PARTITION ingest.events_default DEFAULT;

ALTER TABLE ONLY workflow.river_job ALTER COLUMN id SET DEFAULT nextval('workflow.river_job_id_seq'::regclass);

ALTER TABLE ONLY workflow.river_notification ALTER COLUMN id SET DEFAULT nextval('workflow.river_notification_id_seq'::regclass);

ALTER TABLE ONLY audit.checkpoints
    ADD CONSTRAINT checkpoints_pkey PRIMARY KEY (community_id, first_hash);

ALTER TABLE ONLY audit.entries
    ADD CONSTRAINT entries_idempotency_key UNIQUE (idempotency_key, community_id);

ALTER TABLE ONLY audit.entries
    ADD CONSTRAINT entries_pkey PRIMARY KEY (community_id, seq);

ALTER TABLE ONLY audit.logs
    ADD CONSTRAINT logs_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY commitlog.batches
    ADD CONSTRAINT batches_pkey PRIMARY KEY (id);

ALTER TABLE ONLY commitlog.consumers
    ADD CONSTRAINT consumers_pkey PRIMARY KEY (name);

ALTER TABLE ONLY commitlog.dead_letters
    ADD CONSTRAINT dead_letters_pkey PRIMARY KEY (batch_id, consumer, item);

ALTER TABLE ONLY commitlog.deliveries
    ADD CONSTRAINT deliveries_pkey PRIMARY KEY (consumer, batch_id);

ALTER TABLE ONLY commitlog.messages
    ADD CONSTRAINT messages_pkey PRIMARY KEY (batch_id, partition);

ALTER TABLE ONLY commitlog.purges
    ADD CONSTRAINT purges_pkey PRIMARY KEY (consumer, id);

ALTER TABLE ONLY ingest.address_tombstones
    ADD CONSTRAINT address_tombstones_pkey PRIMARY KEY (community_id, kind, pubkey, d);

ALTER TABLE ONLY ingest.addresses
    ADD CONSTRAINT addresses_pkey PRIMARY KEY (community_id, kind, pubkey, d);

ALTER TABLE ONLY ingest.agents
    ADD CONSTRAINT agents_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.allowed_kinds
    ADD CONSTRAINT allowed_kinds_pkey PRIMARY KEY (community_id, kind);

ALTER TABLE ONLY ingest.api_tokens
    ADD CONSTRAINT api_tokens_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.archived_identities
    ADD CONSTRAINT archived_identities_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.attachments
    ADD CONSTRAINT attachments_pkey PRIMARY KEY (community_id, sha256, event_id);

ALTER TABLE ONLY ingest.backup_state
    ADD CONSTRAINT backup_state_pkey PRIMARY KEY (id);

ALTER TABLE ONLY ingest.banned_events
    ADD CONSTRAINT banned_events_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.banned_pubkeys
    ADD CONSTRAINT banned_pubkeys_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.blocked_networks
    ADD CONSTRAINT blocked_networks_pkey PRIMARY KEY (community_id, network);

ALTER TABLE ONLY ingest.channel_files
    ADD CONSTRAINT channel_files_pkey PRIMARY KEY (community_id, sha256);

ALTER TABLE ONLY ingest.channel_invites
    ADD CONSTRAINT channel_invites_pkey PRIMARY KEY (community_id, channel_id, code_hash);

ALTER TABLE ONLY ingest.channel_members
    ADD CONSTRAINT channel_members_pkey PRIMARY KEY (community_id, channel_id, pubkey);

ALTER TABLE ONLY ingest.channels
    ADD CONSTRAINT channels_h_key UNIQUE (h, community_id);

ALTER TABLE ONLY ingest.channels
    ADD CONSTRAINT channels_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.commands
    ADD CONSTRAINT commands_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.communities
    ADD CONSTRAINT communities_pkey PRIMARY KEY (id);

ALTER TABLE ONLY ingest.communities
    ADD CONSTRAINT communities_uuid_key UNIQUE (uuid);

ALTER TABLE ONLY ingest.community_deletions
    ADD CONSTRAINT community_deletions_community_id_key UNIQUE (community_id);

ALTER TABLE ONLY ingest.community_deletions
    ADD CONSTRAINT community_deletions_pkey PRIMARY KEY (request_id);

ALTER TABLE ONLY ingest.community_hosts
    ADD CONSTRAINT community_hosts_pkey PRIMARY KEY (host);

ALTER TABLE ONLY ingest.community_members
    ADD CONSTRAINT community_members_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.decided_reports
    ADD CONSTRAINT decided_reports_pkey PRIMARY KEY (community_id, target_id);

ALTER TABLE ONLY ingest.deleted_channels
    ADD CONSTRAINT deleted_channels_pkey PRIMARY KEY (community_id, channel_id);

ALTER TABLE ONLY ingest.event_ids
    ADD CONSTRAINT event_ids_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.http_tokens
    ADD CONSTRAINT http_tokens_pkey PRIMARY KEY (community_id, event_id);

ALTER TABLE ONLY ingest.invites
    ADD CONSTRAINT invites_pkey PRIMARY KEY (community_id, code_hash);

ALTER TABLE ONLY ingest.journal
    ADD CONSTRAINT journal_pkey PRIMARY KEY (epoch, sequence);

ALTER TABLE ONLY ingest.journal_state
    ADD CONSTRAINT journal_state_pkey PRIMARY KEY (id);

ALTER TABLE ONLY ingest.moderation_actions
    ADD CONSTRAINT moderation_actions_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.operator_tokens
    ADD CONSTRAINT operator_tokens_pkey PRIMARY KEY (event_id);

ALTER TABLE ONLY ingest.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY (batch_id);

ALTER TABLE ONLY ingest.reactions
    ADD CONSTRAINT reactions_pkey PRIMARY KEY (community_id, target_id, pubkey, emoji);

ALTER TABLE ONLY ingest.relay_keys
    ADD CONSTRAINT relay_keys_pkey PRIMARY KEY (pubkey);

ALTER TABLE ONLY ingest.reminders
    ADD CONSTRAINT reminders_pkey PRIMARY KEY (community_id, due_at, id);

ALTER TABLE ONLY ingest.replies
    ADD CONSTRAINT replies_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.reply_counts
    ADD CONSTRAINT reply_counts_pkey PRIMARY KEY (community_id, id);

ALTER TABLE ONLY ingest.report_decisions
    ADD CONSTRAINT report_decisions_pkey PRIMARY KEY (community_id, report_id);

ALTER TABLE ONLY ingest.revoked_agents
    ADD CONSTRAINT revoked_agents_pkey PRIMARY KEY (community_id, owner, pubkey);

ALTER TABLE ONLY ingest.timeouts
    ADD CONSTRAINT timeouts_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY ingest.tombstones
    ADD CONSTRAINT tombstones_pkey PRIMARY KEY (community_id, id, pubkey);

ALTER TABLE ONLY ingest.vanished
    ADD CONSTRAINT vanished_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY media.blobs
    ADD CONSTRAINT blobs_pkey PRIMARY KEY (community_id, sha256);

ALTER TABLE ONLY media.blocked
    ADD CONSTRAINT blocked_pkey PRIMARY KEY (community_id, sha256);

ALTER TABLE ONLY media.communities
    ADD CONSTRAINT communities_pkey PRIMARY KEY (id);

ALTER TABLE ONLY media.garbage
    ADD CONSTRAINT garbage_pkey PRIMARY KEY (object_key);

ALTER TABLE ONLY media.key_usage
    ADD CONSTRAINT key_usage_pkey PRIMARY KEY (community_id, pubkey);

ALTER TABLE ONLY media.packs
    ADD CONSTRAINT packs_pkey PRIMARY KEY (community_id, repository, object_key);

ALTER TABLE ONLY media.repositories
    ADD CONSTRAINT repositories_pkey PRIMARY KEY (community_id, name);

ALTER TABLE ONLY media.uploads
    ADD CONSTRAINT uploads_pkey PRIMARY KEY (community_id, sha256, pubkey);

ALTER TABLE ONLY public.apiary_migrations
    ADD CONSTRAINT apiary_migrations_pkey PRIMARY KEY (id);

ALTER TABLE ONLY search.deletions
    ADD CONSTRAINT deletions_pkey PRIMARY KEY ("position");

ALTER TABLE ONLY search.rebuilds
    ADD CONSTRAINT rebuilds_pkey PRIMARY KEY (community_id);

ALTER TABLE ONLY workflow.approvals
    ADD CONSTRAINT approvals_pkey PRIMARY KEY (ref);

ALTER TABLE ONLY workflow.approvals
    ADD CONSTRAINT approvals_run_id_step_index_key UNIQUE (run_id, step_index);

ALTER TABLE ONLY workflow.definitions
    ADD CONSTRAINT definitions_pkey PRIMARY KEY (key);

ALTER TABLE ONLY workflow.river_job
    ADD CONSTRAINT river_job_pkey PRIMARY KEY (id);

ALTER TABLE ONLY workflow.river_leader
    ADD CONSTRAINT river_leader_pkey PRIMARY KEY (name);

ALTER TABLE ONLY workflow.river_migration
    ADD CONSTRAINT river_migration_pkey1 PRIMARY KEY (line, version);

ALTER TABLE ONLY workflow.river_notification
    ADD CONSTRAINT river_notification_pkey PRIMARY KEY (id);

ALTER TABLE ONLY workflow.river_queue
    ADD CONSTRAINT river_queue_pkey PRIMARY KEY (name);

ALTER TABLE ONLY workflow.runs
    ADD CONSTRAINT runs_pkey PRIMARY KEY (id);

ALTER TABLE ONLY workflow.secrets
    ADD CONSTRAINT secrets_pkey PRIMARY KEY (definition, name);

ALTER TABLE ONLY workflow.skips
    ADD CONSTRAINT skips_pkey PRIMARY KEY (definition, reason);

ALTER TABLE ONLY workflow.versions
    ADD CONSTRAINT versions_pkey PRIMARY KEY (definition, version);

CREATE INDEX checkpoints_time ON audit.checkpoints USING btree (community_id, created_at);

CREATE INDEX entries_action ON audit.entries USING btree (action, community_id, seq) WHERE (action <> 'event.created'::text);

CREATE INDEX purges_community ON commitlog.purges USING btree (community_id) WHERE (pubkey IS NULL);

CREATE INDEX agents_owner ON ingest.agents USING btree (owner) INCLUDE (community_id);

CREATE INDEX agents_until ON ingest.agents USING btree (until) WHERE (until > '-infinity'::timestamp with time zone);

CREATE INDEX api_tokens_expiry ON ingest.api_tokens USING btree (expires_at);

CREATE INDEX api_tokens_issuer ON ingest.api_tokens USING btree (community_id, issuer);

CREATE INDEX attachments_edited ON ingest.attachments USING btree (edited_id) WHERE (edited_id IS NOT NULL);

CREATE INDEX attachments_event ON ingest.attachments USING btree (event_id);

CREATE INDEX banned_pubkeys_expiry ON ingest.banned_pubkeys USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX channel_invites_expiry ON ingest.channel_invites USING btree (expires_at);

CREATE INDEX channel_members_hidden ON ingest.channel_members USING btree (community_id, pubkey) WHERE (hidden_at IS NOT NULL);

CREATE INDEX channel_members_pubkey ON ingest.channel_members USING btree (community_id, pubkey);

CREATE INDEX channels_creator ON ingest.channels USING btree (type, community_id, created_by);

CREATE INDEX channels_members_due ON ingest.channels USING btree (members_due_at) WHERE (members_due_at IS NOT NULL);

CREATE UNIQUE INDEX channels_participants ON ingest.channels USING btree (community_id, participants) WHERE (participants IS NOT NULL);

CREATE INDEX channels_snapshot_due ON ingest.channels USING btree (community_id, id) WHERE snapshot_due;

CREATE INDEX channels_ttl_deadline ON ingest.channels USING btree (ttl_deadline) WHERE ((archived_at IS NULL) AND (ttl_deadline IS NOT NULL));

CREATE INDEX commands_expiry ON ingest.commands USING btree (expires_at);

CREATE INDEX communities_members_due ON ingest.communities USING btree (members_due_at) WHERE (members_due_at IS NOT NULL);

CREATE INDEX communities_retention_due ON ingest.communities USING btree (retention_due_at) WHERE (retention_due_at IS NOT NULL);

CREATE INDEX community_deletions_open ON ingest.community_deletions USING btree (requested_at) WHERE (finished_at IS NULL);

CREATE INDEX community_hosts_community ON ingest.community_hosts USING btree (community_id);

CREATE INDEX community_members_owner ON ingest.community_members USING btree (pubkey) WHERE (role = 'owner'::text);

CREATE INDEX deleted_channels_time ON ingest.deleted_channels USING btree (deleted_at);

CREATE INDEX event_tags_action ON ONLY ingest.event_tags USING btree (community_id, value, created_at DESC, id) WHERE ((name = 'p'::text) AND (kind = ANY (ARRAY[40007, 46010])));

CREATE UNIQUE INDEX event_tags_value ON ONLY ingest.event_tags USING btree (community_id, name, value, created_at DESC, id);

CREATE UNIQUE INDEX event_tags_default_community_id_name_value_created_at_id_idx ON ingest.event_tags_default USING btree (community_id, name, value, created_at DESC, id);

CREATE INDEX event_tags_default_community_id_value_created_at_id_idx ON ingest.event_tags_default USING btree (community_id, value, created_at DESC, id) WHERE ((name = 'p'::text) AND (kind = ANY (ARRAY[40007, 46010])));

CREATE INDEX events_author ON ONLY ingest.events USING btree (community_id, pubkey, created_at DESC, id) WHERE (pubkey IS NOT NULL);

CREATE INDEX events_channel ON ONLY ingest.events USING btree (community_id, channel_id, created_at DESC, id) WHERE (channel_id IS NOT NULL);

CREATE INDEX events_default_community_id_channel_id_created_at_id_idx ON ingest.events_default USING btree (community_id, channel_id, created_at DESC, id) WHERE (channel_id IS NOT NULL);

CREATE INDEX events_timeline ON ONLY ingest.events USING btree (community_id, channel_id, created_at DESC, id) WHERE ((channel_id IS NOT NULL) AND (NOT in_thread));

CREATE INDEX events_default_community_id_channel_id_created_at_id_idx1 ON ingest.events_default USING btree (community_id, channel_id, created_at DESC, id) WHERE ((channel_id IS NOT NULL) AND (NOT in_thread));

CREATE UNIQUE INDEX events_time ON ONLY ingest.events USING btree (community_id, created_at DESC, id);

CREATE UNIQUE INDEX events_default_community_id_created_at_id_idx ON ingest.events_default USING btree (community_id, created_at DESC, id);

CREATE INDEX events_kind ON ONLY ingest.events USING btree (community_id, kind, created_at DESC, id) WHERE (kind IS NOT NULL);

CREATE INDEX events_default_community_id_kind_created_at_id_idx ON ingest.events_default USING btree (community_id, kind, created_at DESC, id) WHERE (kind IS NOT NULL);

CREATE INDEX events_default_community_id_pubkey_created_at_id_idx ON ingest.events_default USING btree (community_id, pubkey, created_at DESC, id) WHERE (pubkey IS NOT NULL);

CREATE INDEX events_expiry ON ONLY ingest.events USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX events_default_expires_at_idx ON ingest.events_default USING btree (expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX http_tokens_expiry ON ingest.http_tokens USING btree (expires_at);

CREATE INDEX invites_expiry ON ingest.invites USING btree (expires_at);

CREATE INDEX journal_batch ON ingest.journal USING btree (batch_id);

CREATE INDEX operator_tokens_expiry ON ingest.operator_tokens USING btree (expires_at);

CREATE UNIQUE INDEX relay_keys_current ON ingest.relay_keys USING btree (state) WHERE (state = 'current'::text);

CREATE INDEX reminders_due ON ingest.reminders USING btree (due_at);

CREATE INDEX replies_depth ON ingest.replies USING btree (community_id, root_id, depth, created_at) WHERE (root_id IS NOT NULL);

CREATE INDEX replies_expiring ON ingest.replies USING btree (community_id, root_id, expires_at) WHERE (expires_at IS NOT NULL);

CREATE INDEX replies_newest ON ingest.replies USING btree (community_id, root_id, created_at DESC, id) WHERE (root_id IS NOT NULL);

CREATE INDEX replies_root ON ingest.replies USING btree (community_id, root_id, created_at, id) WHERE (root_id IS NOT NULL);

CREATE INDEX timeouts_expiry ON ingest.timeouts USING btree (expires_at);

CREATE INDEX garbage_due ON media.garbage USING btree (due_at);

CREATE INDEX repositories_owner ON media.repositories USING btree (owner, community_id);

CREATE INDEX repositories_repack ON media.repositories USING btree (repack_at) WHERE (repack_at IS NOT NULL);

CREATE INDEX repositories_state ON media.repositories USING btree (state_key);

CREATE INDEX uploads_pubkey ON media.uploads USING btree (pubkey, community_id, uploaded_at, sha256);

CREATE INDEX documents_edit ON search.documents USING btree (edit_id) WHERE (edit_id IS NOT NULL);

CREATE UNIQUE INDEX documents_time ON search.documents USING btree (community_id, created_at, id DESC);

CREATE INDEX documents_words ON search.documents USING gin (search.terms(words, community_id, channel_id, author));
ALTER INDEX search.documents_words ALTER COLUMN 1 SET STATISTICS 0;

CREATE INDEX definitions_channel ON workflow.definitions USING btree (community_id, channel_id);

CREATE INDEX definitions_due ON workflow.definitions USING btree (next_fire_at) WHERE (next_fire_at IS NOT NULL);

CREATE INDEX definitions_id ON workflow.definitions USING btree (id, community_id);

CREATE INDEX river_job_args_index ON workflow.river_job USING gin (args);

CREATE INDEX river_job_kind ON workflow.river_job USING btree (kind);

CREATE INDEX river_job_metadata_index ON workflow.river_job USING gin (metadata);

CREATE INDEX river_job_prioritized_fetching_index ON workflow.river_job USING btree (state, queue, priority, scheduled_at, id);

CREATE INDEX river_job_state_and_finalized_at_index ON workflow.river_job USING btree (state, finalized_at) WHERE (finalized_at IS NOT NULL);

CREATE UNIQUE INDEX river_job_unique_idx ON workflow.river_job USING btree (unique_key) WHERE ((unique_key IS NOT NULL) AND (unique_states IS NOT NULL) AND workflow.river_job_state_in_bitmask(unique_states, state));

CREATE INDEX river_notification_created_at_idx ON workflow.river_notification USING btree (created_at);

CREATE INDEX river_notification_topic_id_idx ON workflow.river_notification USING btree (topic, id);

CREATE INDEX runs_chain ON workflow.runs USING btree (chain) WHERE (chain IS NOT NULL);

CREATE INDEX runs_completed ON workflow.runs USING btree (completed_at) WHERE (completed_at IS NOT NULL);

CREATE INDEX runs_history ON workflow.runs USING btree (definition, created_at, id);

CREATE INDEX runs_pending ON workflow.runs USING btree (community_id, created_at) WHERE (status = 'pending'::text);

CREATE INDEX runs_running ON workflow.runs USING btree (community_id) WHERE (status = 'running'::text);

CREATE INDEX runs_unfinished ON workflow.runs USING btree (definition) WHERE (completed_at IS NULL);

ALTER INDEX ingest.event_tags_value ATTACH PARTITION ingest.event_tags_default_community_id_name_value_created_at_id_idx;

ALTER INDEX ingest.event_tags_action ATTACH PARTITION ingest.event_tags_default_community_id_value_created_at_id_idx;

ALTER INDEX ingest.events_channel ATTACH PARTITION ingest.events_default_community_id_channel_id_created_at_id_idx;

ALTER INDEX ingest.events_timeline ATTACH PARTITION ingest.events_default_community_id_channel_id_created_at_id_idx1;

ALTER INDEX ingest.events_time ATTACH PARTITION ingest.events_default_community_id_created_at_id_idx;

ALTER INDEX ingest.events_kind ATTACH PARTITION ingest.events_default_community_id_kind_created_at_id_idx;

ALTER INDEX ingest.events_author ATTACH PARTITION ingest.events_default_community_id_pubkey_created_at_id_idx;

ALTER INDEX ingest.events_expiry ATTACH PARTITION ingest.events_default_expires_at_idx;

CREATE TRIGGER record_deletion AFTER DELETE ON ingest.events FOR EACH ROW WHEN ((old.kind = ANY (ARRAY[0, 1, 9, 1063, 1618, 1621, 30023, 40002, 40003, 45001, 45003]))) EXECUTE FUNCTION search.record_deletion();

CREATE TRIGGER changed AFTER INSERT OR DELETE OR UPDATE OF object_key ON media.blobs FOR EACH ROW WHEN ((current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION media.blob_changed();

CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.packs FOR EACH ROW WHEN ((current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION media.pack_changed();

CREATE TRIGGER changed AFTER INSERT OR DELETE ON media.uploads FOR EACH ROW WHEN ((current_setting('apiary.restoring'::text, true) IS DISTINCT FROM 'on'::text)) EXECUTE FUNCTION media.upload_changed();

ALTER TABLE ONLY audit.checkpoints
    ADD CONSTRAINT checkpoints_community_id_fkey FOREIGN KEY (community_id) REFERENCES audit.logs(community_id);

ALTER TABLE ONLY commitlog.purges
    ADD CONSTRAINT purges_consumer_fkey FOREIGN KEY (consumer) REFERENCES commitlog.consumers(name) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.agents
    ADD CONSTRAINT agents_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.allowed_kinds
    ADD CONSTRAINT allowed_kinds_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.api_tokens
    ADD CONSTRAINT api_tokens_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.archived_identities
    ADD CONSTRAINT archived_identities_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.banned_events
    ADD CONSTRAINT banned_events_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.banned_pubkeys
    ADD CONSTRAINT banned_pubkeys_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.blocked_networks
    ADD CONSTRAINT blocked_networks_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.channel_invites
    ADD CONSTRAINT channel_invites_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.channel_members
    ADD CONSTRAINT channel_members_community_id_channel_id_fkey FOREIGN KEY (community_id, channel_id) REFERENCES ingest.channels(community_id, id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.channels
    ADD CONSTRAINT channels_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.commands
    ADD CONSTRAINT commands_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.community_hosts
    ADD CONSTRAINT community_hosts_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE SET NULL;

ALTER TABLE ONLY ingest.community_members
    ADD CONSTRAINT community_members_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.decided_reports
    ADD CONSTRAINT decided_reports_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.deleted_channels
    ADD CONSTRAINT deleted_channels_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.http_tokens
    ADD CONSTRAINT http_tokens_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.invites
    ADD CONSTRAINT invites_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.moderation_actions
    ADD CONSTRAINT moderation_actions_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.report_decisions
    ADD CONSTRAINT report_decisions_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.revoked_agents
    ADD CONSTRAINT revoked_agents_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.timeouts
    ADD CONSTRAINT timeouts_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY ingest.vanished
    ADD CONSTRAINT vanished_community_id_fkey FOREIGN KEY (community_id) REFERENCES ingest.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY media.blobs
    ADD CONSTRAINT blobs_community_id_fkey FOREIGN KEY (community_id) REFERENCES media.communities(id);

ALTER TABLE ONLY media.blocked
    ADD CONSTRAINT blocked_community_id_fkey FOREIGN KEY (community_id) REFERENCES media.communities(id) ON DELETE CASCADE;

ALTER TABLE ONLY media.packs
    ADD CONSTRAINT packs_community_id_repository_fkey FOREIGN KEY (community_id, repository) REFERENCES media.repositories(community_id, name) ON DELETE CASCADE;

ALTER TABLE ONLY media.uploads
    ADD CONSTRAINT uploads_community_id_sha256_fkey FOREIGN KEY (community_id, sha256) REFERENCES media.blobs(community_id, sha256);

ALTER TABLE ONLY workflow.approvals
    ADD CONSTRAINT approvals_run_id_fkey FOREIGN KEY (run_id) REFERENCES workflow.runs(id) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.runs
    ADD CONSTRAINT runs_definition_version_fkey FOREIGN KEY (definition, version) REFERENCES workflow.versions(definition, version) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.secrets
    ADD CONSTRAINT secrets_definition_fkey FOREIGN KEY (definition) REFERENCES workflow.definitions(key) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.skips
    ADD CONSTRAINT skips_definition_fkey FOREIGN KEY (definition) REFERENCES workflow.definitions(key) ON DELETE CASCADE;

ALTER TABLE ONLY workflow.versions
    ADD CONSTRAINT versions_definition_fkey FOREIGN KEY (definition) REFERENCES workflow.definitions(key) ON DELETE CASCADE;

CREATE POLICY all_rows ON commitlog.consumers TO apiary_ingest USING (true);

CREATE POLICY all_rows ON commitlog.dead_letters TO apiary_ingest USING (true);

CREATE POLICY all_rows ON commitlog.deliveries TO apiary_ingest USING (true);

CREATE POLICY all_rows ON commitlog.purges TO apiary_ingest USING (true);

ALTER TABLE commitlog.consumers ENABLE ROW LEVEL SECURITY;

ALTER TABLE commitlog.dead_letters ENABLE ROW LEVEL SECURITY;

ALTER TABLE commitlog.deliveries ENABLE ROW LEVEL SECURITY;

CREATE POLICY own_rows ON commitlog.consumers USING ((CURRENT_USER = ('apiary_'::text || name)));

CREATE POLICY own_rows ON commitlog.dead_letters USING ((CURRENT_USER = ('apiary_'::text || consumer)));

CREATE POLICY own_rows ON commitlog.deliveries USING ((CURRENT_USER = ('apiary_'::text || consumer)));

CREATE POLICY own_rows ON commitlog.purges USING ((CURRENT_USER = ('apiary_'::text || consumer)));

ALTER TABLE commitlog.purges ENABLE ROW LEVEL SECURITY;

GRANT USAGE ON SCHEMA audit TO apiary_audit;

GRANT USAGE ON SCHEMA commitlog TO apiary_ingest;
GRANT USAGE ON SCHEMA commitlog TO apiary_search;
GRANT USAGE ON SCHEMA commitlog TO apiary_audit;
GRANT USAGE ON SCHEMA commitlog TO apiary_workflow;
GRANT USAGE ON SCHEMA commitlog TO apiary_media;

GRANT USAGE ON SCHEMA ingest TO apiary_ingest;
GRANT USAGE ON SCHEMA ingest TO apiary_search;
GRANT USAGE ON SCHEMA ingest TO apiary_media;

GRANT USAGE ON SCHEMA media TO apiary_media;
GRANT USAGE ON SCHEMA media TO apiary_ingest;

GRANT USAGE ON SCHEMA search TO apiary_search;

GRANT USAGE ON SCHEMA workflow TO apiary_workflow;
GRANT USAGE ON SCHEMA workflow TO apiary_ingest;

REVOKE ALL ON FUNCTION audit.prune(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION audit.prune(community bigint) TO apiary_audit;

REVOKE ALL ON FUNCTION audit.purge(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION audit.purge(community bigint) TO apiary_audit;

REVOKE ALL ON FUNCTION commitlog.append_audit(records bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION commitlog.append_audit(records bytea) TO apiary_ingest;
GRANT ALL ON FUNCTION commitlog.append_audit(records bytea) TO apiary_workflow;
GRANT ALL ON FUNCTION commitlog.append_audit(records bytea) TO apiary_media;

REVOKE ALL ON FUNCTION commitlog.requeue_dead_letters(consumer_name text) FROM PUBLIC;

REVOKE ALL ON FUNCTION ingest.backup_running() FROM PUBLIC;
GRANT ALL ON FUNCTION ingest.backup_running() TO apiary_ingest;
GRANT ALL ON FUNCTION ingest.backup_running() TO apiary_media;

REVOKE ALL ON FUNCTION ingest.begin_backup() FROM PUBLIC;

REVOKE ALL ON FUNCTION ingest.drop_empty_partition(before timestamp with time zone) FROM PUBLIC;
GRANT ALL ON FUNCTION ingest.drop_empty_partition(before timestamp with time zone) TO apiary_ingest;

REVOKE ALL ON FUNCTION ingest.ensure_event_partitions(from_time timestamp with time zone, months integer) FROM PUBLIC;
GRANT ALL ON FUNCTION ingest.ensure_event_partitions(from_time timestamp with time zone, months integer) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.blob_changed() FROM PUBLIC;

REVOKE ALL ON FUNCTION media.block_blob(community bigint, hash bytea) FROM PUBLIC;
GRANT ALL ON FUNCTION media.block_blob(community bigint, hash bytea) TO apiary_media;
GRANT ALL ON FUNCTION media.block_blob(community bigint, hash bytea) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.expire_blob(community bigint, hash bytea, last_upload bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION media.expire_blob(community bigint, hash bytea, last_upload bigint) TO apiary_ingest;

REVOKE ALL ON FUNCTION media.lock_community(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION media.lock_community(community bigint) TO apiary_media;

REVOKE ALL ON FUNCTION media.pack_changed() FROM PUBLIC;

REVOKE ALL ON FUNCTION media.upload_changed() FROM PUBLIC;

REVOKE ALL ON FUNCTION search.record_deletion() FROM PUBLIC;

REVOKE ALL ON FUNCTION search.request_rebuild(community bigint) FROM PUBLIC;
GRANT ALL ON FUNCTION search.request_rebuild(community bigint) TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.runs TO apiary_workflow;
GRANT SELECT,INSERT ON TABLE workflow.runs TO apiary_ingest;

REVOKE ALL ON FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean) FROM PUBLIC;
GRANT ALL ON FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean) TO apiary_workflow;
GRANT ALL ON FUNCTION workflow.channel_role(community bigint, channel bigint, user_key bytea, writing boolean) TO apiary_ingest;

GRANT SELECT ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(community_id) ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(first_hash) ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(size) ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(note) ON TABLE audit.checkpoints TO apiary_audit;

GRANT INSERT(hashes) ON TABLE audit.checkpoints TO apiary_audit;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.communities TO apiary_ingest;
GRANT SELECT ON TABLE ingest.communities TO apiary_search;
GRANT SELECT ON TABLE ingest.communities TO apiary_media;

GRANT SELECT ON TABLE audit.communities TO apiary_audit;

GRANT SELECT,INSERT ON TABLE audit.entries TO apiary_audit;

GRANT SELECT,INSERT ON TABLE audit.logs TO apiary_audit;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.batches TO apiary_ingest;
GRANT SELECT ON TABLE commitlog.batches TO apiary_search;
GRANT SELECT ON TABLE commitlog.batches TO apiary_audit;
GRANT SELECT ON TABLE commitlog.batches TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.consumers TO apiary_ingest;
GRANT SELECT ON TABLE commitlog.consumers TO apiary_search;
GRANT SELECT ON TABLE commitlog.consumers TO apiary_audit;
GRANT SELECT ON TABLE commitlog.consumers TO apiary_workflow;
GRANT SELECT ON TABLE commitlog.consumers TO apiary_media;

GRANT UPDATE(dropped_batches) ON TABLE commitlog.consumers TO apiary_search;
GRANT UPDATE(dropped_batches) ON TABLE commitlog.consumers TO apiary_audit;
GRANT UPDATE(dropped_batches) ON TABLE commitlog.consumers TO apiary_workflow;
GRANT UPDATE(dropped_batches) ON TABLE commitlog.consumers TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.dead_letters TO apiary_ingest;
GRANT SELECT,INSERT ON TABLE commitlog.dead_letters TO apiary_search;
GRANT SELECT,INSERT ON TABLE commitlog.dead_letters TO apiary_audit;
GRANT SELECT,INSERT ON TABLE commitlog.dead_letters TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.deliveries TO apiary_ingest;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.deliveries TO apiary_search;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.deliveries TO apiary_audit;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.deliveries TO apiary_workflow;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.deliveries TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.messages TO apiary_ingest;
GRANT SELECT ON TABLE commitlog.messages TO apiary_search;
GRANT SELECT ON TABLE commitlog.messages TO apiary_audit;
GRANT SELECT ON TABLE commitlog.messages TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_ingest;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_search;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_audit;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_workflow;
GRANT SELECT,DELETE,UPDATE ON TABLE commitlog.purges TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.address_tombstones TO apiary_ingest;
GRANT SELECT ON TABLE ingest.address_tombstones TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.addresses TO apiary_ingest;
GRANT SELECT ON TABLE ingest.addresses TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.agents TO apiary_ingest;
GRANT SELECT ON TABLE ingest.agents TO apiary_search;
GRANT SELECT ON TABLE ingest.agents TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.allowed_kinds TO apiary_ingest;
GRANT SELECT ON TABLE ingest.allowed_kinds TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.api_tokens TO apiary_ingest;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.archived_identities TO apiary_ingest;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.attachments TO apiary_ingest;
GRANT SELECT ON TABLE ingest.attachments TO apiary_media;

GRANT SELECT ON TABLE ingest.backup_state TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.banned_events TO apiary_ingest;
GRANT SELECT ON TABLE ingest.banned_events TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.banned_pubkeys TO apiary_ingest;
GRANT SELECT ON TABLE ingest.banned_pubkeys TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.blocked_networks TO apiary_ingest;
GRANT SELECT ON TABLE ingest.blocked_networks TO apiary_search;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.channel_files TO apiary_ingest;
GRANT SELECT ON TABLE ingest.channel_files TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.channel_invites TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.channel_members TO apiary_ingest;
GRANT SELECT ON TABLE ingest.channel_members TO apiary_search;
GRANT SELECT ON TABLE ingest.channel_members TO apiary_media;

GRANT USAGE ON SEQUENCE ingest.channel_versions TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.channels TO apiary_ingest;
GRANT SELECT ON TABLE ingest.channels TO apiary_search;
GRANT SELECT ON TABLE ingest.channels TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.commands TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.community_deletions TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.community_hosts TO apiary_ingest;
GRANT SELECT ON TABLE ingest.community_hosts TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.community_members TO apiary_ingest;
GRANT SELECT ON TABLE ingest.community_members TO apiary_search;
GRANT SELECT ON TABLE ingest.community_members TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.decided_reports TO apiary_ingest;
GRANT SELECT ON TABLE ingest.decided_reports TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.deleted_channels TO apiary_ingest;

GRANT SELECT ON TABLE ingest.effective_bans TO apiary_ingest;
GRANT SELECT ON TABLE ingest.effective_bans TO apiary_search;
GRANT SELECT ON TABLE ingest.effective_bans TO apiary_media;

GRANT SELECT ON TABLE ingest.effective_members TO apiary_ingest;
GRANT SELECT ON TABLE ingest.effective_members TO apiary_search;
GRANT SELECT ON TABLE ingest.effective_members TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.timeouts TO apiary_ingest;
GRANT SELECT ON TABLE ingest.timeouts TO apiary_search;

GRANT SELECT ON TABLE ingest.effective_timeouts TO apiary_ingest;
GRANT SELECT ON TABLE ingest.effective_timeouts TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.event_ids TO apiary_ingest;
GRANT SELECT ON TABLE ingest.event_ids TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.event_tags TO apiary_ingest;
GRANT SELECT ON TABLE ingest.event_tags TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.events TO apiary_ingest;
GRANT SELECT ON TABLE ingest.events TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.http_tokens TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.invites TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.journal TO apiary_ingest;
GRANT SELECT ON TABLE ingest.journal TO apiary_search;

GRANT SELECT,UPDATE ON TABLE ingest.journal_state TO apiary_ingest;
GRANT SELECT ON TABLE ingest.journal_state TO apiary_search;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.moderation_actions TO apiary_ingest;
GRANT SELECT ON TABLE ingest.moderation_actions TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.operator_tokens TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.outbox TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.reactions TO apiary_ingest;
GRANT SELECT ON TABLE ingest.reactions TO apiary_search;

GRANT SELECT,INSERT,UPDATE ON TABLE ingest.relay_keys TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.reminders TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.replies TO apiary_ingest;
GRANT SELECT ON TABLE ingest.replies TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.reply_counts TO apiary_ingest;
GRANT SELECT ON TABLE ingest.reply_counts TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.report_decisions TO apiary_ingest;
GRANT SELECT ON TABLE ingest.report_decisions TO apiary_search;

GRANT SELECT,INSERT,DELETE ON TABLE ingest.revoked_agents TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.tombstones TO apiary_ingest;
GRANT SELECT ON TABLE ingest.tombstones TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE ingest.vanished TO apiary_ingest;
GRANT SELECT ON TABLE ingest.vanished TO apiary_search;
GRANT SELECT ON TABLE ingest.vanished TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.blobs TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.uploads TO apiary_media;

GRANT SELECT ON TABLE media.blob_ages TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.blocked TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.communities TO apiary_media;
GRANT SELECT ON TABLE media.communities TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.garbage TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.key_usage TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.live_uploads TO apiary_media;
GRANT SELECT ON TABLE media.live_uploads TO apiary_ingest;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE media.live_blobs TO apiary_media;
GRANT SELECT ON TABLE media.live_blobs TO apiary_ingest;

GRANT SELECT,INSERT,DELETE ON TABLE media.packs TO apiary_media;

GRANT SELECT,DELETE,UPDATE ON TABLE media.repositories TO apiary_media;
GRANT SELECT,INSERT,UPDATE ON TABLE media.repositories TO apiary_ingest;

GRANT SELECT ON TABLE media.repository_members TO apiary_media;

GRANT SELECT ON TABLE public.apiary_migrations TO apiary_ingest;
GRANT SELECT ON TABLE public.apiary_migrations TO apiary_search;
GRANT SELECT ON TABLE public.apiary_migrations TO apiary_audit;
GRANT SELECT ON TABLE public.apiary_migrations TO apiary_workflow;
GRANT SELECT ON TABLE public.apiary_migrations TO apiary_media;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE search.deletions TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE search.documents TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE search.rebuilds TO apiary_search;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.approvals TO apiary_workflow;
GRANT SELECT ON TABLE workflow.approvals TO apiary_ingest;

GRANT UPDATE(status) ON TABLE workflow.approvals TO apiary_ingest;

GRANT UPDATE(decided_by) ON TABLE workflow.approvals TO apiary_ingest;

GRANT UPDATE(note) ON TABLE workflow.approvals TO apiary_ingest;

GRANT SELECT ON TABLE workflow.channel_members TO apiary_workflow;

GRANT SELECT ON TABLE workflow.communities TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.definitions TO apiary_workflow;
GRANT SELECT,INSERT,UPDATE ON TABLE workflow.definitions TO apiary_ingest;

GRANT SELECT ON TABLE workflow.live_definitions TO apiary_workflow;
GRANT SELECT ON TABLE workflow.live_definitions TO apiary_ingest;

GRANT SELECT ON TABLE workflow.replies TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_job TO apiary_workflow;

GRANT USAGE ON SEQUENCE workflow.river_job_id_seq TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_leader TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_migration TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_notification TO apiary_workflow;

GRANT USAGE ON SEQUENCE workflow.river_notification_id_seq TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.river_queue TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.secrets TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.skips TO apiary_workflow;

GRANT SELECT,INSERT,DELETE,UPDATE ON TABLE workflow.versions TO apiary_workflow;
GRANT SELECT,INSERT ON TABLE workflow.versions TO apiary_ingest;
