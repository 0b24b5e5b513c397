package migrations_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// The rows have the columns that 0.1.0 wrote. Every value that it stored must stay as it is, because keys
// are sealed for their issuer and subject, and no new column may restrict an old credential.
func TestCredentials_SurviveMoveToSessions(t *testing.T) {
	t.Parallel()
	provider, conn := migrateTo(t, 129)
	const stored = `
SELECT to_jsonb(r) AS r FROM ingest.api_tokens r UNION ALL SELECT to_jsonb(r) FROM ingest.people r
UNION ALL SELECT to_jsonb(r) FROM ingest.identity_providers r UNION ALL SELECT to_jsonb(r) FROM ingest.leases r`
	_, err := conn.Exec(t.Context(), `
INSERT INTO ingest.communities (id) OVERRIDING SYSTEM VALUE VALUES (1);
INSERT INTO ingest.identity_providers (community_id, issuer, client_id, client_secret, external_id_claim, exempt_key)
VALUES (1, 'https://id.example', 'apiary', 'sealed secret', 'email', sha256('owner'));
INSERT INTO ingest.people
    (community_id, issuer, subject, pubkey, escrowed_key, refresh_token, renew_at, role, external_id, verified_email)
VALUES (1, 'https://id.example', 'ann', sha256('ann'), 'sealed key', 'sealed token', now(), 'member',
    'Ann@corp.example', 'ann@corp.example');
INSERT INTO ingest.leases VALUES (1, sha256('ann'), now() + interval '1 day');
INSERT INTO ingest.api_tokens (community_id, id, secret_hash, issuer, name, scopes, channel_ids, expires_at)
VALUES (1, 'all', sha256('a'), sha256('ann'), 'all', '{messages:read}', '{}', now() + interval '1 year'),
    (1, 'one', sha256('b'), sha256('ann'), 'one', '{messages:read}', '{7}', now() + interval '1 year');
CREATE TEMPORARY TABLE earlier AS `+stored+`;
INSERT INTO ingest.people (community_id, issuer, subject, external_id)
VALUES (1, 'https://id.example', 'eve', 'cfo@corp.example')`)
	require.NoError(t, err)
	_, err = provider.Up(t.Context())
	require.NoError(t, err)

	renamed := strings.ReplaceAll(stored, "api_tokens", "credentials")
	texts := func(query string) []string { return collect(t, conn, pgx.RowTo[string], query) }
	require.Empty(t, texts(`SELECT r::text FROM earlier e WHERE NOT e.r <@ ANY (`+renamed+`)`))
	require.Equal(t, []string{"all", "one"},
		texts(`SELECT id FROM ingest.credentials WHERE NOT signed_in AND parent IS NULL ORDER BY id`))
	require.Equal(t, []string{"ann"},
		texts(`SELECT subject FROM ingest.people WHERE client_id IS NULL AND role_limit = '' AND external_id IS NOT NULL`),
		"only an unverified address loses its external ID")
}

func TestCredentials_GetTheirKinds(t *testing.T) {
	t.Parallel()
	provider, conn := migrateTo(t, 159)
	_, err := conn.Exec(t.Context(), `
INSERT INTO ingest.communities (id) OVERRIDING SYSTEM VALUE VALUES (1);
INSERT INTO ingest.api_tokens
    (community_id, id, secret_hash, issuer, name, scopes, channel_ids, expires_at, access_until)
SELECT 1, id, sha256(''), sha256(''), '', scopes::text[], '{}', now(), until
FROM (VALUES ('session', '{account}', NULL), ('token', '{scim}', NULL), ('assistant', '{messages:read}', now()),
    ('runner', '{agent}', NULL), ('turn', '{turn,messages:read}', NULL)) AS old (id, scopes, until)`)
	require.NoError(t, err)
	_, err = provider.Up(t.Context())
	require.NoError(t, err)
	require.Len(t, collect(t, conn, pgx.RowTo[string], `SELECT id FROM ingest.credentials WHERE kind = id`), 5)
}
