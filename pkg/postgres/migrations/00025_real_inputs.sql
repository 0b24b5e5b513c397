-- Adds the default branch that a repository's announcement asks for. Rebuilds the full-text index,
-- which covers more kinds and folds more characters.

-- +goose Up
-- A full ref name, or empty. It becomes the head whenever the branch exists.
ALTER TABLE media.repositories ADD COLUMN default_branch text NOT NULL DEFAULT '';

DROP TRIGGER record_deletion ON ingest.events;
CREATE TRIGGER record_deletion AFTER DELETE ON ingest.events FOR EACH ROW
WHEN (OLD.kind IN (0, 1, 9, 1063, 1618, 1621, 30023, 40002, 40003, 45001, 45003))
EXECUTE FUNCTION search.record_deletion();

SELECT search.request_rebuild(id) FROM ingest.communities;

-- +goose Down
DROP TRIGGER record_deletion ON ingest.events;
CREATE TRIGGER record_deletion AFTER DELETE ON ingest.events FOR EACH ROW
WHEN (OLD.kind IN (0, 9, 30023, 40002, 40003, 45001, 45003)) EXECUTE FUNCTION search.record_deletion();

ALTER TABLE media.repositories DROP COLUMN default_branch;
