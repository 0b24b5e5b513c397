-- Service keys and the all-in-one's operator key are retired too (ADR 196).

-- +goose Up

-- The public halves of the service keys that no service may trust again.
CREATE TABLE public.apiary_retired_service_keys (
    id bytea PRIMARY KEY
);
GRANT SELECT ON public.apiary_retired_service_keys
    TO apiary_ingest, apiary_search, apiary_audit, apiary_workflow, apiary_media;
GRANT INSERT ON public.apiary_retired_service_keys TO apiary_ingest;

-- Every key that has been current in the all-in-one's operator.key, by its public key. Only the database's
-- owner uses the table.
CREATE TABLE ingest.operator_keys (
    id         bytea PRIMARY KEY,
    state      text  NOT NULL CHECK (state IN ('current', 'retired')),
    retired_at timestamptz
);
CREATE UNIQUE INDEX operator_keys_current ON ingest.operator_keys (state) WHERE state = 'current';
