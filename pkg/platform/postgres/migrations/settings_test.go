package migrations_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

func TestSettings_SurviveMoveToOneRow(t *testing.T) {
	t.Parallel()
	provider, conn := migrateTo(t, 129)
	_, err := conn.Exec(t.Context(), `
INSERT INTO ingest.communities (id, retention_days) OVERRIDING SYSTEM VALUE VALUES (1, 7), (2, 365), (3, 0);
INSERT INTO media.communities (id, downloads, attachments) VALUES (1, 'members', 'any'), (2, 'public', 'local');
INSERT INTO workflow.notification_settings VALUES (1, '', '', true), (2, '', '', false)`)
	require.NoError(t, err)
	_, err = provider.Up(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{
		"members any t, 7 days in 7-7",
		"public local f, 365 days in 30-365",
		"auto local f, 0 days in 30-0",
	}, collect(t, conn, pgx.RowTo[string], `
SELECT format('%s %s %s, %s days in %s-%s', downloads, attachments, hide_notification_text,
    retention_days, min_retention_days, max_retention_days)
FROM ingest.communities ORDER BY id`))
}
