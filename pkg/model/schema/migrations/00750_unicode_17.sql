-- Search tokenizes by Unicode 17 instead of 15. The older index dropped the characters that were added in between,
-- so a query that has one, such as a recent emoji, would miss the older messages.

-- +goose Up

INSERT INTO search.rebuilds (community_id)
SELECT id FROM ingest.communities WHERE deleting_at IS NULL
ON CONFLICT (community_id) DO UPDATE SET ord = DEFAULT, scanned = DEFAULT;
