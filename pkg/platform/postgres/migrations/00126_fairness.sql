-- Charges workflows and incoming webhooks to a person and a community (ADR 95).

-- +goose Up

-- Returns the key that a user's work is charged to: an agent's owner, or else the key itself.
-- +goose StatementBegin
CREATE FUNCTION workflow.person(community bigint, user_key bytea) RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN coalesce(
        (SELECT owner FROM ingest.agents WHERE community_id = community AND pubkey = user_key AND NOT provisional),
        user_key);
END
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION workflow.person FROM PUBLIC;
GRANT EXECUTE ON FUNCTION workflow.person TO apiary_workflow, apiary_ingest;

CREATE VIEW workflow.quotas AS SELECT id AS community_id, quotas AS overrides FROM ingest.communities;
GRANT SELECT ON workflow.quotas TO apiary_workflow;

ALTER TABLE workflow.runs
    -- The workflow.person of the workflow's owner when the run was triggered.
    ADD COLUMN person bytea NOT NULL DEFAULT '',
    -- What the run counts toward that person's backlog. Large triggers count more.
    ADD COLUMN weight integer NOT NULL DEFAULT 1;

DROP INDEX workflow.runs_pending;
CREATE INDEX runs_pending ON workflow.runs (community_id, person, created_at) INCLUDE (weight) WHERE status = 'pending';
