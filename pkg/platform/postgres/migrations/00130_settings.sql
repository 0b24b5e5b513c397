-- All of a community's settings in one row, with the limits that the operator gives its owners.

-- +goose Up

ALTER TABLE ingest.communities
    ADD COLUMN downloads              text    NOT NULL DEFAULT 'auto',
    ADD COLUMN attachments            text    NOT NULL DEFAULT 'local',
    ADD COLUMN hide_notification_text boolean NOT NULL DEFAULT false,
    ADD COLUMN allowed_access         text[]  NOT NULL DEFAULT '{closed,open}',
    ADD COLUMN min_retention_days     integer NOT NULL DEFAULT 30,
    ADD COLUMN max_retention_days     integer NOT NULL DEFAULT 0;

-- Copies a community's settings from where 0.1.0 kept them. A restore of one of its archives calls this
-- too, which is the only reason that the old columns remain. A retention period was the operator's
-- decision then, so the owner may not exceed it.
CREATE FUNCTION ingest.upgrade_settings(community bigint) RETURNS void LANGUAGE sql AS $$
UPDATE ingest.communities c SET
    downloads = coalesce((SELECT m.downloads FROM media.communities m WHERE m.id = c.id), c.downloads),
    attachments = coalesce((SELECT m.attachments FROM media.communities m WHERE m.id = c.id), c.attachments),
    hide_notification_text =
        EXISTS (SELECT FROM workflow.notification_settings n WHERE n.community_id = c.id AND n.hide_text),
    min_retention_days = least(c.min_retention_days, nullif(c.retention_days, 0)),
    max_retention_days = c.retention_days
WHERE c.id = community
$$;

SELECT ingest.upgrade_settings(id) FROM ingest.communities;

CREATE OR REPLACE VIEW workflow.communities AS
SELECT id, outgoing_webhooks, hide_notification_text FROM ingest.communities;

-- 0.1.0 would keep serving files and notifications by the old columns.
CREATE OR REPLACE FUNCTION public.apiary_oldest_version(OUT migration bigint, OUT release text) LANGUAGE sql STABLE
AS $$ SELECT 130::bigint, '0.2.0' $$;

REVOKE SELECT ON media.communities FROM apiary_ingest;
