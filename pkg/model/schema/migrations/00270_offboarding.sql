-- Offboarding lists the keys that a person admitted, and suspends what acts for the person (ADR 176).

-- +goose Up

-- sponsor added pubkey to the community, changed its role, or created the invite that it used. A row outlives the
-- membership, so that a ban and its end do not hide who admitted a key.
CREATE TABLE ingest.admissions (
    community_id bigint NOT NULL REFERENCES ingest.communities (id) ON DELETE CASCADE,
    sponsor      bytea  NOT NULL CHECK (octet_length(sponsor) = 32),
    pubkey       bytea  NOT NULL CHECK (octet_length(pubkey) = 32),
    PRIMARY KEY (community_id, sponsor, pubkey)
);
GRANT SELECT, INSERT, DELETE ON ingest.admissions TO apiary_ingest;

-- The all-in-one's operator key, if the community was created for that key (ADR 177).
ALTER TABLE ingest.communities ADD COLUMN operator_key bytea;

GRANT UPDATE (made_by) ON workflow.versions TO apiary_ingest;
GRANT SELECT (definition), UPDATE (made_by) ON workflow.secrets TO apiary_ingest;
GRANT SELECT (community_id, pubkey), DELETE ON workflow.devices TO apiary_ingest;
GRANT SELECT (channel_id, name) ON workflow.webhooks TO apiary_ingest;
