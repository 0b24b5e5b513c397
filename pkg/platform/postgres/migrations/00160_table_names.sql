-- api_tokens also holds sessions, OAuth grants and agents' credentials. The other two tables hold no tokens,
-- but the IDs of NIP-98 events that have been used.

-- +goose Up
ALTER TABLE ingest.api_tokens RENAME TO credentials;
ALTER TABLE ingest.credentials
    RENAME CONSTRAINT api_tokens_pkey TO credentials_pkey;
ALTER TABLE ingest.credentials
    RENAME CONSTRAINT api_tokens_issuer_check TO credentials_issuer_check;
ALTER TABLE ingest.credentials
    RENAME CONSTRAINT api_tokens_secret_hash_check TO credentials_secret_hash_check;
ALTER TABLE ingest.credentials
    RENAME CONSTRAINT api_tokens_community_id_fkey TO credentials_community_id_fkey;
ALTER INDEX ingest.api_tokens_expiry RENAME TO credentials_expiry;
ALTER INDEX ingest.api_tokens_issuer RENAME TO credentials_issuer;
ALTER INDEX ingest.api_tokens_sid RENAME TO credentials_sid;

ALTER TABLE ingest.http_tokens RENAME TO used_auth_events;
ALTER TABLE ingest.used_auth_events
    RENAME CONSTRAINT http_tokens_pkey TO used_auth_events_pkey;
ALTER TABLE ingest.used_auth_events
    RENAME CONSTRAINT http_tokens_event_id_check TO used_auth_events_event_id_check;
ALTER TABLE ingest.used_auth_events
    RENAME CONSTRAINT http_tokens_community_id_fkey TO used_auth_events_community_id_fkey;
ALTER INDEX ingest.http_tokens_expiry RENAME TO used_auth_events_expiry;

ALTER TABLE ingest.operator_tokens RENAME TO used_operator_auth_events;
ALTER TABLE ingest.used_operator_auth_events
    RENAME CONSTRAINT operator_tokens_pkey TO used_operator_auth_events_pkey;
ALTER TABLE ingest.used_operator_auth_events
    RENAME CONSTRAINT operator_tokens_event_id_check TO used_operator_auth_events_event_id_check;
ALTER INDEX ingest.operator_tokens_expiry RENAME TO used_operator_auth_events_expiry;

CREATE OR REPLACE FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) LANGUAGE sql STABLE
AS $$ SELECT 160::bigint, '0.3.0' $$;
