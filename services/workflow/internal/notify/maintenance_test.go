package notify

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

func TestMaintenance_DeletesNotificationState(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	// An archived community can return, so its members keep their devices.
	community := column[tenant.ID](f, `INSERT INTO ingest.communities (archived_at) VALUES (now()) RETURNING id`)[0]
	exec := func(query string, args ...any) {
		_, err := f.admin.Exec(t.Context(), query, args...)
		require.NoError(t, err)
	}
	exec(`
WITH users (name, key) AS (SELECT n, sha256(n::bytea) FROM unnest('{member,removed,ended,overdue,gone}'::text[]) AS n),
m AS (INSERT INTO ingest.community_members SELECT $1, key, 'member' FROM users WHERE name <> 'removed'),
c AS (INSERT INTO workflow.notification_settings VALUES ($1, '', '')),
s AS (INSERT INTO workflow.subscribers SELECT $1, key, '' FROM users),
a AS (INSERT INTO workflow.email_addresses SELECT $1, key, name, '' FROM users),
e AS (INSERT INTO workflow.email_codes VALUES ($1, gen_random_uuid(), '', '', true))
INSERT INTO workflow.devices SELECT $1, name, key, '', '', '', '' FROM users`, community)
	exec(`
INSERT INTO ingest.leases (community_id, pubkey, until) VALUES
    ($1, sha256('ended'), '-infinity'), ($1, sha256('overdue'), now()),
    ($1, sha256('gone'), now() - interval '8 days')`,
		community)

	more, err := f.Prune(t.Context(), slog.New(slog.DiscardHandler), clock.Assume(time.Now()))
	require.NoError(t, err)
	require.False(t, more)
	require.ElementsMatch(t, []string{"member", "overdue"}, column[string](f, `SELECT id FROM workflow.devices`))
	require.Len(t, column[bool](f, `SELECT true FROM workflow.email_codes`), 1, "it still counts toward the limits")

	done, err := f.Purge(t.Context(), commitlog.Purge{Community: community})
	require.NoError(t, err)
	require.True(t, done)
	for _, table := range []string{"notification_settings", "subscribers", "devices", "email_addresses", "email_codes"} {
		require.Empty(t, column[bool](f, `SELECT true FROM workflow.`+table), table)
	}
}
