-- The time by which data is deleted (ADR 170). Package clock describes the rule.

-- Returns now(), unless that is ahead of the confirmed time. The minute covers the interval at which ingest
-- advances the confirmed time. In a condition on many rows, write (SELECT public.confirmed_now()), which
-- Postgres evaluates once.
CREATE OR REPLACE FUNCTION public.confirmed_now() RETURNS timestamptz LANGUAGE sql STABLE AS $$
    SELECT coalesce(
        (SELECT confirmed_at FROM public.apiary_clock WHERE id = 1 AND confirmed_at < now() - interval '1 minute'),
        now())
$$;

-- Reports whether stamp is before cutoff only because a clock was behind when the row was written.
CREATE OR REPLACE FUNCTION public.is_backdated(stamp timestamptz, cutoff timestamptz) RETURNS boolean
LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT FROM public.apiary_clock_errors
        WHERE stamp BETWEEN first_shown AND last_shown AND stamp + hours_behind * interval '1 hour' >= cutoff)
$$;
