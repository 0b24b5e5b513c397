-- The functions and triggers that write the full-text index.

-- Serializes the writers of a community's documents. Each reads the events after taking the lock, so
-- a slow writer cannot bring back text that another has removed. The first key is "text" in ASCII.
CREATE OR REPLACE FUNCTION search.lock_documents(community bigint) RETURNS void LANGUAGE sql AS $$
    SELECT pg_advisory_xact_lock(x'74657874'::integer, hashint8(community))
$$;
REVOKE ALL ON FUNCTION search.lock_documents FROM PUBLIC;
GRANT EXECUTE ON FUNCTION search.lock_documents TO apiary_search;

-- Writes the documents of those events in ids that still exist. It changes existing documents only
-- if overwrite is set. It is a function because the insert needs a snapshot from after the lock.
CREATE OR REPLACE FUNCTION search.write_documents(
    community bigint, ids bytea[], edit_ids bytea[], texts text[], overwrite boolean)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM search.lock_documents(community);
    INSERT INTO search.documents AS d (community_id, ord, seq, channel_id, kind, author, edit_id, words)
    SELECT community, e.ord, e.seq, e.channel_id, e.kind, e.author_key >> 32, q.edit_id, q.words
    FROM unnest(ids, edit_ids, texts) AS q (id, edit_id, words)
    CROSS JOIN LATERAL (
        SELECT e.ord, e.seq, e.channel_id, e.kind, e.author_key FROM ingest.events e
        WHERE e.community_id = community AND e.id = q.id OFFSET 0
    ) AS e
    WHERE EXISTS (SELECT FROM ingest.communities c WHERE c.id = community AND c.deleting_at IS NULL)
    ON CONFLICT (community_id, ord, seq) DO UPDATE SET edit_id = excluded.edit_id, words = excluded.words
    WHERE overwrite AND (d.edit_id, d.words) IS DISTINCT FROM (excluded.edit_id, excluded.words);
END
$$;
REVOKE ALL ON FUNCTION search.write_documents FROM PUBLIC;
GRANT EXECUTE ON FUNCTION search.write_documents TO apiary_search;

-- Starts or restarts the rebuild of a community's index. Call it after adding events that the
-- search consumer will not read, as a restore does.
CREATE OR REPLACE FUNCTION search.request_rebuild(community bigint) RETURNS void
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    INSERT INTO search.rebuilds (community_id) VALUES (community)
    ON CONFLICT (community_id) DO UPDATE SET ord = DEFAULT, scanned = DEFAULT
$$;
REVOKE ALL ON FUNCTION search.request_rebuild FROM PUBLIC;
GRANT EXECUTE ON FUNCTION search.request_rebuild TO apiary_search;

-- Queues a deleted event's text for removal. A deleted community is skipped, because its documents are
-- purged in bulk.
CREATE OR REPLACE FUNCTION search.record_deletion() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    INSERT INTO search.deletions (community_id, ord, seq, id)
    SELECT c.id, OLD.ord, OLD.seq, OLD.id FROM ingest.communities c
    WHERE c.id = OLD.community_id AND c.deleting_at IS NULL;
    RETURN NULL;
END
$$;
REVOKE ALL ON FUNCTION search.record_deletion FROM PUBLIC;

-- The kinds are the searchable ones and edits. An event that is hidden or restored is indexed again.
CREATE OR REPLACE TRIGGER record_deletion AFTER DELETE OR UPDATE OF expires_at ON ingest.events FOR EACH ROW
WHEN (OLD.kind IN (0, 1, 9, 11, 1063, 1111, 1618, 1621, 30023, 40002, 40003, 40008, 40100, 45001, 45003))
EXECUTE FUNCTION search.record_deletion();

-- Keeps search.names. The attributes "!whole:" and "!word:" come from package fulltext.
CREATE OR REPLACE FUNCTION search.index_name() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP <> 'INSERT' THEN
        DELETE FROM search.names WHERE seq = OLD.seq AND community_id + 0 = OLD.community_id;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        INSERT INTO search.names (community_id, term, seq, pubkey, whole, previous)
        SELECT NEW.community_id, t.term, NEW.seq, e.pubkey, t.whole, lag(t.term, 1, '') OVER (ORDER BY t.term)
        FROM (
            SELECT m[2] COLLATE "C" AS term, bool_or(m[1] = 'whole') AS whole
            FROM regexp_matches(NEW.words, ' !(whole|word):([^ ]+)', 'g') AS m GROUP BY 1
        ) AS t
        JOIN ingest.events e ON e.community_id = NEW.community_id AND e.seq = NEW.seq;
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER index_name AFTER INSERT OR UPDATE ON search.documents FOR EACH ROW WHEN (NEW.kind = 0)
EXECUTE FUNCTION search.index_name();

CREATE OR REPLACE TRIGGER forget_name AFTER DELETE ON search.documents FOR EACH ROW WHEN (OLD.kind = 0)
EXECUTE FUNCTION search.index_name();
