-- Diffs and canvases become searchable. A rebuild would miss them, because replicas of version 0.3.0 share that work.

-- +goose Up

-- Events that wait to be indexed, oldest first.
CREATE TABLE search.backlog (
    position     bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    community_id bigint NOT NULL,
    seq          bigint NOT NULL
);
GRANT SELECT, UPDATE, DELETE ON search.backlog TO apiary_search;

INSERT INTO search.backlog (community_id, seq)
SELECT c.id, e.seq FROM ingest.communities c CROSS JOIN LATERAL (
    SELECT e.seq FROM ingest.events e
    WHERE e.community_id = c.id AND e.kind IN (40008, 40100) AND e.ord IS NOT NULL OFFSET 0
) AS e;
