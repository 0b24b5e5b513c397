-- The keys of search.documents_segments (ADR 191). An index calls these functions, so they must never change.

-- +goose Up

-- Three characters that stand for a community and a segment of time. A segment is 2^22 seconds, or about
-- 48 days. Communities whose IDs are 2,048 apart share their prefixes, so a search also requires the term "!t".
-- A longer prefix could make the largest document exceed the size limit of a tsvector.
CREATE FUNCTION search.segment_prefix(community_id bigint, ord bigint) RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN left(encode(int8send(((community_id << 7) + (ord >> 52)) << 46), 'base64'), 3);

-- The terms of search.terms, each after a segment's prefix.
CREATE FUNCTION search.segment_terms(prefix text, words text, community_id bigint, channel_id bigint, author integer)
RETURNS tsvector LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN array_to_tsvector(array_remove(string_to_array(prefix || replace(words || ' !t' || community_id::text
    || coalesce(' !c' || channel_id::text, '') || ' !a' || author::text, ' ', ' ' || prefix), ' '), prefix));
