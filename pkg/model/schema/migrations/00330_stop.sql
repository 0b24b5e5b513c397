-- The upgrade from 0.6.0 needs a stop (ADR 97). This migration comes first, so that a refusal changes nothing.

-- +goose Up

-- +goose StatementBegin
DO $$
DECLARE
    -- Later releases have a hyphen in these names. Their replicas may be connected, waiting for this migration.
    connected CONSTANT text := (
        SELECT string_agg(DISTINCT application_name, ', ') FROM pg_stat_activity
        WHERE datname = current_database() AND application_name ~ '^apiary_(ingest|search|audit|workflow|media)$');
BEGIN
    -- Release 0.6.0 built these indexes after its migrations, and named each only when it was complete.
    IF EXISTS (
        SELECT FROM unnest(ARRAY['ingest.event_tags_kind', 'ingest.events_author_kind', 'ingest.events_channel_author',
            'ingest.events_outside', 'search.documents_profiles', 'search.documents_segments']) AS name
        WHERE to_regclass(name) IS NULL
    ) THEN
        RAISE 'Apiary 0.6.0 (commit a286d09b) has not finished building its indexes, so the database was not '
            'changed; run its "apiary migrate up", or its "apiary serve" until "apiary doctor" no longer warns of them';
    END IF;
    IF connected IS NOT NULL THEN
        RAISE 'replicas of Apiary 0.6.0 are connected (%), so the database was not changed; this upgrade needs a '
            'stop: stop all services, close the idle connections of any pooler, and try again', connected;
    END IF;
END
$$;
-- +goose StatementEnd

CREATE OR REPLACE FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) LANGUAGE sql STABLE
AS $$ SELECT 330::bigint, '0.7.0' $$;
