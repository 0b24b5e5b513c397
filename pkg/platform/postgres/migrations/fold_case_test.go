package migrations_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFoldCase_TellsHowToResolveDuplicateNames(t *testing.T) {
	t.Parallel()
	provider, conn := migrateTo(t, 179, "LOCALE 'C'")
	_, err := conn.Exec(t.Context(), `
INSERT INTO ingest.communities (id) OVERRIDING SYSTEM VALUE VALUES (1), (2);
INSERT INTO ingest.people (community_id, user_name, active)
VALUES (1, 'Émile', false), (1, 'émile', true), (2, 'Émile', true), (1, NULL, true), (1, NULL, true)`)
	require.NoError(t, err)

	_, err = provider.UpTo(t.Context(), 180)
	require.ErrorContains(t, err, "SCIM user names differ only in case")
	remedies := regexp.MustCompile(`UPDATE .*?;`).FindAllString(err.Error(), -1)
	require.Len(t, remedies, 1)
	require.Contains(t, remedies[0], "Émile", "the active user keeps the name")

	_, err = conn.Exec(t.Context(), remedies[0])
	require.NoError(t, err)
	_, err = provider.UpTo(t.Context(), 180)
	require.NoError(t, err)
}
