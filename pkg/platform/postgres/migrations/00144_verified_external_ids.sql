-- An address that the provider has not verified must not match a SCIM user who is created later.

-- +goose Up

UPDATE ingest.people p SET external_id = NULL FROM ingest.identity_providers i
WHERE i.community_id = p.community_id AND i.external_id_claim = 'email'
    AND p.subject IS NOT NULL AND p.user_name IS NULL AND p.active AND lower(p.external_id) <> p.verified_email;
