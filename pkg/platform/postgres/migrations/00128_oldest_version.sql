-- The oldest program that may use this schema (ADR 97).

-- +goose Up

-- A program refuses to run if its newest migration is lower than this one. The release is the first
-- that has the migration, and appears in the error. A migration that removes or changes something
-- that a released program uses replaces this function. Every release calls it, so its signature is fixed.
CREATE FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) LANGUAGE sql STABLE
AS $$ SELECT 128::bigint, '0.1.0' $$;

GRANT EXECUTE ON FUNCTION public.apiary_oldest_version()
    TO apiary_ingest, apiary_search, apiary_audit, apiary_workflow, apiary_media;
