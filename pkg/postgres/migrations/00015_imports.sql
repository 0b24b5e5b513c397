-- Imported events go only to the consumers that ask for them, so they trigger no workflows.

-- +goose Up
ALTER TABLE commitlog.consumers ADD COLUMN wants_imports boolean NOT NULL DEFAULT false;
UPDATE commitlog.consumers SET wants_imports = true WHERE name = 'search';

-- +goose Down
ALTER TABLE commitlog.consumers DROP COLUMN wants_imports;
