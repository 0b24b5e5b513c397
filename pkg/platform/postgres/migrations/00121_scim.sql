-- What an identity provider has provisioned through SCIM.

-- +goose Up

-- A person is a SCIM user while user_name is set. scim_id is not the person's own ID, because a user
-- moves to another row when its externalId turns out to match someone who has signed in.
ALTER TABLE ingest.people
    ADD COLUMN scim_id         uuid,
    ADD COLUMN scim_attributes jsonb NOT NULL DEFAULT '{}';
CREATE UNIQUE INDEX people_scim_id ON ingest.people (community_id, scim_id) WHERE user_name IS NOT NULL;

ALTER TABLE ingest.groups
    ADD COLUMN scim_id     uuid,
    ADD COLUMN external_id text NOT NULL DEFAULT '';

-- The members of SCIM groups. Those who have signed in are also in ingest.group_members.
CREATE TABLE ingest.scim_members (
    community_id bigint NOT NULL,
    handle       text   COLLATE "C" NOT NULL,
    person       uuid   NOT NULL,
    PRIMARY KEY (community_id, handle, person),
    FOREIGN KEY (community_id, handle) REFERENCES ingest.groups ON DELETE CASCADE,
    FOREIGN KEY (community_id, person) REFERENCES ingest.people ON DELETE CASCADE
);
CREATE INDEX scim_members_person ON ingest.scim_members (person, community_id);

GRANT SELECT, INSERT, DELETE ON ingest.scim_members TO apiary_ingest;
