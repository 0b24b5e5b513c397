-- The memberships that a ban took away, and that its end restores.

-- +goose Up

ALTER TABLE ingest.banned_pubkeys
    -- The community role to restore, or '' for none.
    ADD COLUMN former_role text NOT NULL DEFAULT '' CHECK (former_role IN ('', 'member', 'guest')),
    -- An array of {id, role, private}. Channel IDs are never reused, so deleted channels do no harm.
    ADD COLUMN former_channels jsonb NOT NULL DEFAULT '[]';
