package codecheck

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// memberWrite matches the start of a statement that writes channel members, or the table's bare name, from
// which a statement could be built. Its group matches if the statement only hides a conversation.
var memberWrite = regexp.MustCompile(
	`(?i)(?:insert\s+into|merge\s+into|delete\s+from|update|copy)\s+(?:ingest\.)?channel_members\b` +
		`((?:\s+m)?\s+SET\s+hidden_at\s*=[^,]*?\s(?:FROM|WHERE)\b)?|"(?:ingest\.)?channel_members"`)

func writesMembers(source string) bool {
	for _, match := range memberWrite.FindAllStringSubmatch(source, -1) {
		if match[1] == "" {
			return true
		}
	}
	return false
}

func TestChannelMembers_HaveOneWriter(t *testing.T) {
	root := os.DirFS(repo.Root(t))
	skipped := regexp.MustCompile(`/(node_modules|testdata|testkit|fixture|\w+test)$`)
	var writers []string
	for _, dir := range []string{"pkg", "services"} {
		require.NoError(t, fs.WalkDir(root, dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && skipped.MatchString(name):
				return fs.SkipDir
			case !strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, ".sql"), strings.HasSuffix(name, "_test.go"):
				return nil
			}
			source, err := fs.ReadFile(root, name)
			if writesMembers(string(source)) {
				writers = append(writers, name)
			}
			return err
		}))
	}
	require.ElementsMatch(t, []string{
		"services/ingest/internal/chat/channel/roster.go",
		"services/ingest/internal/chat/channel/roster_hidden.go",
		"services/apiary/internal/importer/buzz/schema.go",     // names Buzz's table, which it only reads
		"pkg/model/access/sql.go",                              // builds only queries
		"pkg/model/schema/tables.go",                           // serves to copy or delete a whole community
		"pkg/model/schema/migrations/00340_banned_members.sql", // runs while the community is offline
		"pkg/model/schema/migrations/00791_posting_guests.sql",
	}, writers, "change a channel's members with channel.Add, channel.Set or channel.Remove")
}

func TestWritesMembers(t *testing.T) {
	for source, want := range map[string]bool{
		"WITH gone AS (DELETE\n FROM ingest.channel_members)":                  true,
		"insert into channel_members VALUES (1)":                               true,
		"UPDATE ingest.channel_members SET hidden_at = NULL, role = 1 WHERE x": true,
		`copyFrom("channel_members")`:                                          true,
		"UPDATE ingest.channel_members SET hidden_at = NULL WHERE x":           false,
		"SELECT FROM ingest.channel_members":                                   false,
	} {
		require.Equal(t, want, writesMembers(source), source)
	}
}
