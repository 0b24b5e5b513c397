-- One role and one schema per service. The roles cannot log in: a service connects as the
-- operator's user and switches with SET ROLE, so one DATABASE_URL serves all services. Roles are
-- shared by all databases of a Postgres cluster and may already exist.

-- +goose Up

-- +goose StatementBegin
DO $$
DECLARE
    role_name text;
BEGIN
    FOREACH role_name IN ARRAY
        ARRAY['apiary_ingest', 'apiary_search', 'apiary_audit', 'apiary_workflow', 'apiary_media']
    LOOP
        IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = role_name) THEN
            BEGIN
                EXECUTE format('CREATE ROLE %I NOLOGIN', role_name);
            EXCEPTION WHEN duplicate_object OR unique_violation THEN
                NULL; -- created by a concurrent migration of another database
            END;
        END IF;
        -- Since Postgres 16, creating a role grants membership without the SET option.
        IF NOT pg_has_role(current_user, role_name,
            CASE WHEN current_setting('server_version_num')::integer >= 160000 THEN 'SET' ELSE 'MEMBER' END) THEN
            EXECUTE format('GRANT %I TO %I', role_name, current_user);
        END IF;
    END LOOP;
END
$$;
-- +goose StatementEnd

CREATE SCHEMA ingest;
CREATE SCHEMA search;
CREATE SCHEMA audit;
CREATE SCHEMA workflow;
CREATE SCHEMA media;
-- Belongs to no service. It holds the ends of the logs and the state of their consumers.
CREATE SCHEMA commitlog;

GRANT USAGE ON SCHEMA ingest TO apiary_ingest;
GRANT USAGE ON SCHEMA search TO apiary_search;
GRANT USAGE ON SCHEMA audit TO apiary_audit;
GRANT USAGE ON SCHEMA workflow TO apiary_workflow;
GRANT USAGE ON SCHEMA media TO apiary_media;

-- Every service may check the schema version.
GRANT SELECT ON public.apiary_migrations
    TO apiary_ingest, apiary_search, apiary_audit, apiary_workflow, apiary_media;
