-- The schema no longer supports programs from before the baseline (ADR 150).

-- +goose Up

CREATE OR REPLACE FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) LANGUAGE sql STABLE
AS $$ SELECT 243::bigint, '0.5.0' $$;

DROP TRIGGER IF EXISTS record_backlog ON ingest.events;
DROP FUNCTION IF EXISTS search.record_backlog;
