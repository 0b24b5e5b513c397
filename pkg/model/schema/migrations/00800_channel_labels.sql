-- Channels get labels and the type system (NIP-CL). Their state events are signed again, with the new tags.

-- +goose Up

ALTER TABLE ingest.channels ADD COLUMN labels text[] NOT NULL DEFAULT '{}',
    DROP CONSTRAINT channels_type_check,
    ADD CONSTRAINT channels_type_check CHECK (type IN ('stream', 'forum', 'dm', 'workflow', 'system'));

-- A channel in the trash is signed again when it is restored.
-- +goose StatementBegin
CREATE FUNCTION public.convert_00800(community bigint) RETURNS void LANGUAGE sql AS $$
    UPDATE ingest.channels SET snapshot_due = true
    WHERE community_id = community AND public.whole_community(community_id) AND num_nulls(deleted_at) = 1
$$;
-- +goose StatementEnd
REVOKE ALL ON FUNCTION public.convert_00800 FROM PUBLIC;

SELECT public.convert_00800(id) FROM ingest.communities;
