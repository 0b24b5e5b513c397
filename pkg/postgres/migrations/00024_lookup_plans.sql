-- +goose Up

-- After ANALYZE finds a table or a future partition empty, all its indexes cost the same. A plan
-- cached at that time could look up one row by scanning the community's whole range of the wrong
-- index. These predicates are always true, but they make an index eligible only for statements that
-- constrain its distinguishing column.
DROP INDEX ingest.events_author, ingest.events_kind, ingest.replies_root, ingest.replies_newest,
    ingest.replies_depth, ingest.replies_expiring;
CREATE INDEX events_author ON ingest.events (community_id, pubkey, created_at DESC, id) WHERE pubkey IS NOT NULL;
CREATE INDEX events_kind ON ingest.events (community_id, kind, created_at DESC, id) WHERE kind IS NOT NULL;
CREATE INDEX replies_root ON ingest.replies (community_id, root_id, created_at, id) WHERE root_id IS NOT NULL;
CREATE INDEX replies_newest ON ingest.replies (community_id, root_id, created_at DESC, id) WHERE root_id IS NOT NULL;
CREATE INDEX replies_depth ON ingest.replies (community_id, root_id, depth, created_at) WHERE root_id IS NOT NULL;
-- Unchanged, but created last because the planner prefers the newest index in a tie.
CREATE INDEX replies_expiring ON ingest.replies (community_id, root_id, expires_at) WHERE expires_at IS NOT NULL;

-- +goose Down
DROP INDEX ingest.events_author, ingest.events_kind, ingest.replies_root, ingest.replies_newest,
    ingest.replies_depth, ingest.replies_expiring;
CREATE INDEX events_author ON ingest.events (community_id, pubkey, created_at DESC, id);
CREATE INDEX events_kind ON ingest.events (community_id, kind, created_at DESC, id);
CREATE INDEX replies_root ON ingest.replies (community_id, root_id, created_at, id);
CREATE INDEX replies_newest ON ingest.replies (community_id, root_id, created_at DESC, id);
CREATE INDEX replies_depth ON ingest.replies (community_id, root_id, depth, created_at);
CREATE INDEX replies_expiring ON ingest.replies (community_id, root_id, expires_at) WHERE expires_at IS NOT NULL;
