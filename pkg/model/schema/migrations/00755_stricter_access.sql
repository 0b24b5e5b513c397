-- 0.12.0 narrows who can read and write.

-- +goose Up

-- A replica of 0.11.0 would let read-only guests post, serve system channels and private deletion requests, and sign
-- channel state in its older form, so it must not use the database (ADR 97).
CREATE OR REPLACE FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) LANGUAGE sql STABLE
AS $$ SELECT 755::bigint, '0.12.0' $$;
