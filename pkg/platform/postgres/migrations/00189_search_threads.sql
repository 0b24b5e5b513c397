-- Search also covers the threads (kind 11) and comments (kind 1111) that other group clients write.

-- +goose Up

-- The kinds are the searchable ones and edits.
CREATE OR REPLACE TRIGGER record_deletion AFTER DELETE ON ingest.events FOR EACH ROW
WHEN (OLD.kind IN (0, 1, 9, 11, 1063, 1111, 1618, 1621, 30023, 40002, 40003, 45001, 45003))
EXECUTE FUNCTION search.record_deletion();

SELECT search.request_rebuild(id) FROM ingest.communities WHERE deleting_at IS NULL;
