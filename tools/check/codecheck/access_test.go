package codecheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// sanctionTable matches a string literal that names the table of bans, timeouts or vanish requests,
// a view that applies them to agents, or a lookup function of either.
var sanctionTable = regexp.MustCompile(
	`(\b(banned_pubkeys|effective_(bans|timeouts|members))|(?i:ingest\.|from |join )(timeouts|vanished))` +
		`(_by_\w+)?\b|^"(timeouts|vanished)"$`)

// sanctionTableUsers lists the declarations outside pkg/model/access that may name those tables, by
// purpose. None of them decides access. pkg/model/access tests the views and functions that do.
var sanctionTableUsers = map[string][]string{
	"saves a lookup for each member of a list": {
		"services/ingest/internal/chat/channel.sqlListMembers",
		"services/ingest/internal/chat/membership.sqlListMembers",
		"services/search/internal/listing.sqlTotal",
	},
	"imposes, lifts or prunes a sanction": {
		"services/ingest/internal/admin/moderation.sqlBanPubKey",
		"services/ingest/internal/admin/moderation.sqlUnbanPubKey",
		"services/ingest/internal/admin/moderation.sqlResumeExpiry",
		"services/ingest/internal/admin/moderation.sqlExpiredBans",
		"services/ingest/internal/admin/moderation.sqlDeleteExpiredBans",
		"services/ingest.resets",
		"services/ingest/internal/admin/moderation.dueBans",
		"services/ingest/internal/admin/moderation.sqlRecordRemoval",
		"services/ingest/internal/admin/moderation.sqlTimeOut",
		"services/ingest/internal/admin/moderation.sqlDefaultTimeout",
		"services/ingest/internal/admin/moderation.sqlLongerBan",
		"services/ingest/internal/admin/moderation.sqlLongerTimeout",
		"services/ingest/internal/admin/moderation.sqlUntimeout",
		"services/ingest/internal/admin/moderation.sqlPruneTimeouts",
		"services/ingest/internal/admin/moderation.sqlSanctions",
		"services/ingest/internal/admin/moderation.sqlMoveSanctions",
		"services/ingest/internal/admin/moderation.sqlDisown",
		"services/ingest/internal/identity/account.sqlBanLapsed",
		"services/ingest/internal/admin/moderation.sqlDecidedBy",
	},
	"records or carries out a vanish request": {
		"services/ingest/internal/write/events.sqlInsertVanished",
		"services/ingest/internal/write/events.sqlUnsweptVanished",
		"services/ingest/internal/write/events.sqlAdvanceVanished",
		"services/ingest/internal/write/events.sqlIsVanishing",
	},
	"lists sanctions for moderators": {
		"services/ingest/internal/admin/offboarding.sqlAdmitted",
		"services/search/internal/store.lists",
		"services/search/internal/store.sqlRestrictions",
	},
	"labels a row of the import's report":    {"services/apiary/internal/importer/buzz.typeNames"},
	"tells a banned key when its ban ends":   {"services/ingest/internal/admin/moderation.sqlBanEnd"},
	"reports when a cached decision expires": {"services/search/internal/store.sqlTopicAccess"},
	"copies or deletes a whole community": {
		"pkg/model/schema.tables",
		"services/apiary/internal/backup.sqlDelayRemovals",
		"services/ingest/internal/admin/importer.sqlMemberTags",
	},
}

func TestSanctionTables_AreNamedOnlyWhereAllowed(t *testing.T) {
	root := os.DirFS(repo.Root(t))
	skipped := regexp.MustCompile(`^pkg/model/access$|/(node_modules|testkit|fixture|\w+test)$`)
	found := map[string]bool{}
	for _, dir := range []string{"pkg", "services"} {
		require.NoError(t, fs.WalkDir(root, dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && skipped.MatchString(name):
				return fs.SkipDir
			case strings.HasSuffix(name, ".sql") && dir == "services" && !strings.Contains(name, "/testdata/"):
				source, err := fs.ReadFile(root, name)
				require.NotRegexp(t, sanctionTable, string(source), name)
				return err
			case !strings.HasSuffix(name, ".go"), strings.HasSuffix(name, "_test.go"):
				return nil
			}
			source, err := fs.ReadFile(root, name)
			for _, declaration := range declarationsNamingSanctions(t, source) {
				found[path.Dir(name)+"."+declaration] = true
			}
			return err
		}))
	}
	allowed := slices.Concat(slices.Collect(maps.Values(sanctionTableUsers))...)
	require.ElementsMatch(t, allowed, slices.Collect(maps.Keys(found)),
		"decide access with pkg/model/access; list any other use of these tables in sanctionTableUsers")
}

// declarationsNamingSanctions returns the top-level declarations with a literal that matches
// sanctionTable.
func declarationsNamingSanctions(t *testing.T, source []byte) (names []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	require.NoError(t, err)
	ast.Inspect(file, func(node ast.Node) bool {
		var name string
		switch n := node.(type) {
		case *ast.FuncDecl:
			name = n.Name.Name
		case *ast.ValueSpec:
			name = n.Names[0].Name
		default:
			return true
		}
		for inner := range ast.Preorder(node) {
			if literal, ok := inner.(*ast.BasicLit); ok && sanctionTable.MatchString(literal.Value) {
				names = append(names, name)
				break
			}
		}
		return false
	})
	return names
}

func TestDeclarationsNamingSanctions(t *testing.T) {
	const source = `package p
// Index: banned_pubkeys_pkey. This comment names ingest.timeouts.
const sqlMuted = "SELECT FROM ingest.timeouts"
const message = "the author has vanished"
var sqlAllowed = "SELECT NOT " + access.LockedOut("$1", "$2")
func isGone() { query("SELECT FROM ingest." + "vanished") }
func isBanned() { const sql = "SELECT FROM ingest.effective_bans" }
const sqlBan = "SELECT FROM ingest.banned_pubkeys_by_pubkey($1, $2)"
const sqlTimeout = "SELECT FROM ingest.timeouts_by_pubkey($1, $2)"`
	require.Equal(t, []string{"sqlMuted", "isGone", "isBanned", "sqlBan", "sqlTimeout"},
		declarationsNamingSanctions(t, []byte(source)))
}

// partOfLive matches a use of one part of access.Live.
var partOfLive = regexp.MustCompile("NOT ` ?\\+ ?access\\.Hidden\\(|access\\.Unexpired|expires_at < 0\\) IS NOT TRUE")

// partOfLiveUsers says why each file cannot use the whole rule.
var partOfLiveUsers = map[string]string{
	"services/ingest/internal/admin/importer/export.go":  "an export includes the request to vanish itself",
	"services/ingest/internal/admin/moderation/event.go": "a moderator can restore a removed event",
	"services/ingest/internal/write/events/erase.go":     "it finds rows to hide or erase",
	"services/ingest/internal/write/events/history.go":   "readers may still show the events of a vanished author",
	"services/ingest/internal/write/events/summary.go":   "it reads the expiry of a row of ingest.replies",
	"services/search/internal/page/related.go":           "it reads the expiry of a row of ingest.replies",
	"services/search/internal/timeline/scan.go":          "it reads the expiry of a row of ingest.replies",
	"services/search/internal/plan/sql.go":               "access.VisibleGiven adds the other parts",
	"services/search/internal/plan/text.go":              "access.VisibleGiven adds the other parts",
}

func TestLive_IsSplitOnlyWhereAllowed(t *testing.T) {
	root := os.DirFS(repo.Root(t))
	skipped := regexp.MustCompile(`/(node_modules|testdata|testkit|fixture|\w+test)$`)
	var found []string
	for _, dir := range []string{"pkg", "services"} {
		require.NoError(t, fs.WalkDir(root, dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && skipped.MatchString(name):
				return fs.SkipDir
			case path.Ext(name) != ".go" && path.Ext(name) != ".sql", strings.HasSuffix(name, "_test.go"):
				return nil
			}
			source, err := fs.ReadFile(root, name)
			if partOfLive.Match(source) {
				found = append(found, name)
			}
			return err
		}))
	}
	require.ElementsMatch(t, slices.Collect(maps.Keys(partOfLiveUsers)), found,
		"use access.Live, access.VisibleEvent or workflow.live_events, or give the reason in partOfLiveUsers")
}
