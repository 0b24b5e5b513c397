-- An operator can invite an owner. Such an invite has 32 zero bytes in created_by.

-- +goose Up
ALTER TABLE ingest.invites
    DROP CONSTRAINT invites_role_check,
    ADD CONSTRAINT invites_role_check CHECK (role IN ('owner', 'admin', 'member'));

-- +goose Down
DELETE FROM ingest.invites WHERE role = 'owner';
ALTER TABLE ingest.invites
    DROP CONSTRAINT invites_role_check,
    ADD CONSTRAINT invites_role_check CHECK (role IN ('admin', 'member'));
