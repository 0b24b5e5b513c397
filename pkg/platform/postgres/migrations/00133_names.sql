-- People by name (ADR 109). The rows follow the profiles in search.documents, so they are rebuilt,
-- deleted and purged with those.

-- +goose Up

-- One row for each word of a profile's name. term is the folded name from that word on.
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
CREATE INDEX names_profile ON search.names (seq, (community_id + 0));

-- +goose StatementBegin
-- The attributes "!whole:" and "!word:" come from package fulltext.
CREATE FUNCTION search.index_name() RETURNS trigger LANGUAGE plpgsql AS $$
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
-- +goose StatementEnd

CREATE TRIGGER index_name AFTER INSERT OR UPDATE ON search.documents FOR EACH ROW WHEN (NEW.kind = 0)
EXECUTE FUNCTION search.index_name();
CREATE TRIGGER forget_name AFTER DELETE ON search.documents FOR EACH ROW WHEN (OLD.kind = 0)
EXECUTE FUNCTION search.index_name();

GRANT SELECT, INSERT, DELETE ON search.names TO apiary_search;
GRANT SELECT (community_id, pubkey, imported, replaced_by) ON ingest.archived_identities TO apiary_search;

SELECT search.request_rebuild(id) FROM ingest.communities WHERE deleting_at IS NULL;
