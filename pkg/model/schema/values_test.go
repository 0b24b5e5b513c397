package schema_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// No linter checks that a condition in SQL covers every value. For example, "role <> 'guest'" would give a new
// role a member's rights. This test therefore fails when a column that decides access accepts a new value.
func TestAccessColumns_AcceptOnlyReviewedValues(t *testing.T) {
	t.Parallel()
	conn := connect(t, pgtest.URL(t))
	for column, want := range map[string][]string{
		"ingest.communities.access":     {"closed", "open", "public"},
		"ingest.communities.agents":     {"admit", "refuse"},
		"ingest.community_members.role": {"owner", "admin", "member", "guest"},
		"ingest.invites.role":           {"owner", "admin", "member", "guest"},
		"ingest.channels.visibility":    {"open", "private"},
		"ingest.channels.type":          {"stream", "forum", "dm", "workflow", "system"},
		"ingest.channel_members.role":   {"owner", "admin", "member", "guest", "bot"},
		"ingest.credentials.kind":       {"session", "token", "assistant", "runner", "turn"},
	} {
		got := collect(t, conn, pgx.RowTo[string], `
SELECT (regexp_matches(pg_get_constraintdef(c.oid), $$'(\w+)'$$, 'g'))[1]
FROM pg_constraint c JOIN pg_attribute a ON a.attrelid = c.conrelid AND c.conkey = ARRAY[a.attnum]
WHERE c.contype = 'c' AND c.conrelid::regclass::text || '.' || a.attname = $1`, column)
		require.ElementsMatch(t, want, got,
			"review each comparison of %s, in Go and in SQL, and then list the new value here", column)
	}
}
