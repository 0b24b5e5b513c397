-- A workflow's versions and secrets record their own sessions, so keeping the workflow does not keep a thief's earlier
-- version or secret (ADR 105). Migration 185 describes made_by.

-- +goose Up

ALTER TABLE workflow.versions ADD COLUMN made_by text;
ALTER TABLE workflow.secrets ADD COLUMN made_by text;

CREATE INDEX versions_maker ON workflow.versions (made_by) WHERE made_by IS NOT NULL;
CREATE INDEX secrets_maker ON workflow.secrets (made_by) WHERE made_by IS NOT NULL;

-- Ingest must not prune a session that a secret names. It cannot read the secret.
GRANT SELECT (made_by) ON workflow.secrets TO apiary_ingest;
