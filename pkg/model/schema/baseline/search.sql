-- The full-text index (NIP-50), which search builds from the log. It refers to events by their
-- position.

CREATE SCHEMA search;
GRANT USAGE ON SCHEMA search TO apiary_search;

INSERT INTO commitlog.consumers (name, wants_envelopes, wants_imports) VALUES ('search', true, true);

-- The GIN keys of a document. The terms that start with "!" narrow a scan to a community, channel
-- or author.
CREATE FUNCTION search.terms(words text, community_id bigint, channel_id bigint, author integer)
RETURNS tsvector LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN array_to_tsvector(array_remove(string_to_array(words || ' !t' || community_id::text
    || coalesce(' !c' || channel_id::text, '') || ' !a' || author::text, ' '), ''));

-- Three characters that stand for a community and a segment of time. A segment is 2^22 seconds, or about
-- 48 days (ADR 191). Communities whose IDs are 2,048 apart share their prefixes, so a search also requires
-- the term "!t". A longer prefix could make the largest document exceed the size limit of a tsvector.
CREATE FUNCTION search.segment_prefix(community_id bigint, ord bigint) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN left(encode(int8send(((community_id << 7) + (ord >> 52)) << 46), 'base64'), 3);

-- The terms of search.terms, each after a segment's prefix.
CREATE FUNCTION search.segment_terms(prefix text, words text, community_id bigint, channel_id bigint, author integer)
RETURNS tsvector LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN array_to_tsvector(array_remove(string_to_array(prefix || replace(words || ' !t' || community_id::text
    || coalesce(' !c' || channel_id::text, '') || ' !a' || author::text, ' ', ' ' || prefix), ' '), prefix));

-- The searchable text of each event, as package fulltext writes it.
CREATE TABLE search.documents (
    community_id bigint  NOT NULL,
    ord          bigint  NOT NULL,
    seq          bigint  NOT NULL,
    channel_id   bigint,
    kind         integer NOT NULL,
    author       integer NOT NULL, -- the first four bytes of the public key
    edit_id      bytea,            -- the edit that words came from, if any
    words        text    COLLATE "C" NOT NULL
);
CREATE UNIQUE INDEX documents_time ON search.documents (community_id, ord, seq);
CREATE INDEX documents_edit ON search.documents (edit_id) WHERE edit_id IS NOT NULL;
-- Finds people, however long ago they wrote their profiles.
CREATE INDEX documents_profiles ON search.documents USING gin (search.terms(words, community_id, channel_id, author))
    WITH (fastupdate = off) WHERE kind = 0;
-- Finds words within a segment of time. The scan of each segment reads the whole list of pending entries, so
-- that list has the minimum size, in kB.
CREATE INDEX documents_segments ON search.documents USING gin (
    search.segment_terms(search.segment_prefix(community_id, ord), words, community_id, channel_id, author))
    WITH (gin_pending_list_limit = 64);
ALTER TABLE search.documents REPLICA IDENTITY USING INDEX documents_time;
-- Plans do not use these statistics, which would keep samples of deleted text.
ALTER TABLE search.documents ALTER COLUMN words SET STATISTICS 0;
ALTER INDEX search.documents_profiles ALTER COLUMN 1 SET STATISTICS 0;
ALTER INDEX search.documents_segments ALTER COLUMN 1 SET STATISTICS 0;
GRANT SELECT, INSERT, UPDATE, DELETE ON search.documents TO apiary_search;

-- People by name (ADR 109), with one row for each word of a profile's name. term is the folded name
-- from that word on. The rows follow the profiles in search.documents, so they are rebuilt, deleted
-- and purged with those.
CREATE TABLE search.names (
    community_id bigint  NOT NULL,
    term         text    COLLATE "C" NOT NULL,
    seq          bigint  NOT NULL,
    pubkey       bytea   NOT NULL,
    -- Whether term is the whole name.
    whole        boolean NOT NULL,
    -- The profile's next lower term, or ''. A prefix that also matches it has found the profile already.
    previous     text    COLLATE "C" NOT NULL,
    PRIMARY KEY (community_id, term, pubkey, seq) INCLUDE (whole, previous)
);
CREATE INDEX names_profile ON search.names (seq, (community_id + 0)) WHERE community_id + 0 IS NOT NULL;
GRANT SELECT, INSERT, DELETE ON search.names TO apiary_search;

-- Deleted events whose text may still be in the index.
CREATE TABLE search.deletions (
    position     bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    community_id bigint NOT NULL,
    ord          bigint NOT NULL,
    seq          bigint NOT NULL,
    id           bytea  NOT NULL
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);
GRANT SELECT, INSERT, UPDATE, DELETE ON search.deletions TO apiary_search;

-- Rebuilds in progress. They scan the newest events first, and ord is the highest that remains.
CREATE TABLE search.rebuilds (
    community_id bigint PRIMARY KEY,
    ord          bigint NOT NULL DEFAULT 9223372036854775807,
    scanned      bigint NOT NULL DEFAULT 0
);
GRANT SELECT, INSERT, UPDATE, DELETE ON search.rebuilds TO apiary_search;
