-- An imported channel keeps its creator (NIP-CL), by whom programs find it.

-- +goose Up

-- created_by names the relay that an imported channel came from. source_creator is the key that created it there, if
-- that is known. It is only published, and gives no access.
ALTER TABLE ingest.channels ADD COLUMN source_creator bytea CHECK (octet_length(source_creator) = 32);
