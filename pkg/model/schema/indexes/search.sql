-- The full-text indexes (ADR 191). They replace documents_words, which serves only 0.5.0 and the time until they
-- are built. Plans do not use their statistics, which would keep samples of deleted text.

-- Finds people, however long ago they wrote their profiles.
CREATE INDEX documents_profiles ON search.documents USING gin (search.terms(words, community_id, channel_id, author))
    WITH (fastupdate = off) WHERE kind = 0;
ALTER INDEX search.documents_profiles ALTER COLUMN 1 SET STATISTICS 0;

-- Finds words within a segment of time. The scan of each segment reads the whole list of pending entries, so
-- that list has the minimum size, in kB.
CREATE INDEX documents_segments ON search.documents USING gin (
    search.segment_terms(search.segment_prefix(community_id, ord), words, community_id, channel_id, author))
    WITH (gin_pending_list_limit = 64);
ALTER INDEX search.documents_segments ALTER COLUMN 1 SET STATISTICS 0;
