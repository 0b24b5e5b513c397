-- A fetch gets the commits that were dropped in the repository's present channel, and pushers have an allowance.

-- +goose Up

-- When the repository came to its channel. That is unknown for an existing or a restored row without the column, so
-- no fetch gets the commits that it has dropped so far.
ALTER TABLE media.repositories ADD COLUMN moved_at timestamptz NOT NULL DEFAULT now();

-- How much of a repository's size each person has pushed, with their agents. Earlier pushes count for nobody.
CREATE TABLE media.pushed_bytes (
    community_id bigint NOT NULL,
    repository   text   COLLATE "C" NOT NULL,
    person       bytea  NOT NULL,
    bytes        bigint NOT NULL,
    PRIMARY KEY (community_id, repository, person),
    FOREIGN KEY (community_id, repository) REFERENCES media.repositories (community_id, name) ON DELETE CASCADE
);
CREATE INDEX pushed_bytes_person ON media.pushed_bytes ((community_id + 0), person) WHERE community_id + 0 IS NOT NULL;
GRANT SELECT, INSERT, UPDATE, DELETE ON media.pushed_bytes TO apiary_media;
