-- Functions, views and triggers get one current definition each (ADR 150).

-- +goose Up

-- The schema.Definition.Hash of each definition that is in effect. The others are pending.
CREATE TABLE public.apiary_definitions (hash text PRIMARY KEY);

-- compatible: ingest.upgrade_settings served only restores, which need their own release's schema
-- compatible: ingest.upgrade_credentials did the same
DROP FUNCTION IF EXISTS ingest.upgrade_settings, ingest.upgrade_credentials;
