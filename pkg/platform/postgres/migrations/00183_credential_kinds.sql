-- A credential states its kind, an assistant records its host, and a community can limit the age of tokens.

-- +goose Up

ALTER TABLE ingest.communities ADD COLUMN token_days integer NOT NULL DEFAULT 365;

ALTER TABLE ingest.credentials
    -- The default serves the rows of an older archive, until the restore calls upgrade_credentials.
    ADD COLUMN kind text NOT NULL DEFAULT 'token' CHECK (kind IN ('session', 'token', 'assistant', 'runner', 'turn')),
    -- Where an assistant received its authorization code. Unlike its name, the assistant cannot make this up.
    ADD COLUMN host text NOT NULL DEFAULT '';

-- +goose StatementBegin
CREATE FUNCTION ingest.upgrade_credentials(community bigint) RETURNS void LANGUAGE sql AS $$
UPDATE ingest.credentials SET kind = CASE
    WHEN 'account' = ANY (scopes) THEN 'session'
    WHEN 'agent' = ANY (scopes) THEN 'runner'
    WHEN 'turn' = ANY (scopes) THEN 'turn'
    WHEN access_until IS NOT NULL THEN 'assistant'
    ELSE 'token' END
WHERE community_id = community
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION ingest.upgrade_credentials FROM PUBLIC;

SELECT ingest.upgrade_credentials(id) FROM ingest.communities;
