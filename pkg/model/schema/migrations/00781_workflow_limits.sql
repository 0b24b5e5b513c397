-- Ingest encrypts workflows' secrets, a person's unfinished runs have a limit, and a bot's slash command counts as
-- passing messages on.

-- +goose Up

-- Ingest has the escrow secret. It encrypts the existing values when it starts, and all values again after a rotation.
GRANT SELECT (name, value), UPDATE (value) ON workflow.secrets TO apiary_ingest;

-- The predicate differs from that of runs_unfinished, so that neither index serves the other's statements.
CREATE INDEX runs_stored ON workflow.runs (person, community_id) INCLUDE (weight) WHERE num_nulls(completed_at) = 1;

-- Who set up a bot's command was not recorded. The person who received its signing secret has saved or moved it.
-- +goose StatementBegin
CREATE FUNCTION public.convert_00781(community bigint) RETURNS void LANGUAGE sql AS $$
    UPDATE workflow.definitions d SET forwards_for = coalesce(d.issued_by, '')
    WHERE d.community_id = community AND public.whole_community(d.community_id)
        AND d.trigger_type = 'command' AND d.needs_admin AND d.forwards_for IS NULL
        AND EXISTS (SELECT FROM ingest.bots b WHERE b.community_id = community AND b.pubkey = d.owner)
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION public.convert_00781 FROM PUBLIC;

SELECT public.convert_00781(id) FROM ingest.communities;
