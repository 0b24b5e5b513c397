-- The schema no longer supports programs from before the baseline (ADR 150).

-- +goose Up

CREATE OR REPLACE FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) LANGUAGE sql STABLE
AS $$ SELECT 243::bigint, '0.5.0' $$;

-- A vacuum of a large table can outlast all attempts to drop the trigger, because Postgres cancels it only for
-- a lock that has waited for deadlock_timeout. This lock can wait that long, because it blocks no query.
SET LOCAL lock_timeout = '1min';
LOCK TABLE ingest.events IN SHARE UPDATE EXCLUSIVE MODE;
SET LOCAL lock_timeout = '500ms';

DROP TRIGGER IF EXISTS record_backlog ON ingest.events;
DROP FUNCTION IF EXISTS search.record_backlog;
