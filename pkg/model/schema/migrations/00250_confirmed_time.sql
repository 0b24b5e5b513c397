-- +goose Up

-- The time as far as monotonic clocks confirm it (ADR 170). Ingest inserts the single row when it first
-- starts, and package clock describes how the row advances.
CREATE TABLE public.apiary_clock (
    id           integer     PRIMARY KEY CHECK (id = 1),
    confirmed_at timestamptz NOT NULL,
    agreed_at    timestamptz NOT NULL -- the last confirmed_at that equaled the wall clock
);

-- The times that a wall clock showed while it was behind. Rows with these times are newer than they look.
CREATE TABLE public.apiary_clock_errors (
    hours_behind integer     PRIMARY KEY,
    first_shown  timestamptz NOT NULL,
    last_shown   timestamptz NOT NULL
);

GRANT SELECT ON public.apiary_clock, public.apiary_clock_errors
    TO apiary_ingest, apiary_search, apiary_audit, apiary_workflow, apiary_media;
GRANT INSERT, UPDATE, DELETE ON public.apiary_clock, public.apiary_clock_errors TO apiary_ingest;

-- The clock can already be wrong when this migration runs. A workflow replica updates its queues every
-- ten minutes, so they show when the relay last ran. A new database has no queues.
INSERT INTO public.apiary_clock
SELECT 1, start, start FROM (
    SELECT CASE WHEN max(updated_at) > now() - interval '1 hour' THEN now() ELSE max(updated_at) END AS start
    FROM workflow.river_queue
) AS evidence WHERE start IS NOT NULL;
