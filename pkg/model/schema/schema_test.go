package schema_test

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/schema"
)

var update = flag.Bool("update", false, "renumber the migration that applies the definitions")

// A database takes definitions only from a program with a higher version than its own. Every change
// must therefore raise the version.
func TestVersion_RisesWithEveryChange(t *testing.T) {
	sum := sha256.New()
	for _, d := range schema.Definitions() {
		sum.Write([]byte(d.Hash))
	}
	want := fmt.Sprintf("%x\n", sum.Sum(nil))
	names, err := filepath.Glob("migrations/*")
	require.NoError(t, err)
	last := names[len(names)-1]
	got, err := os.ReadFile(last)
	require.NoError(t, err)
	sums, err := filepath.Glob("migrations/*.sum")
	require.NoError(t, err)
	if slices.Equal(sums, []string{last}) && string(got) == want {
		return
	}
	require.True(t, *update, "the schema has changed; run: make schema-version")

	digits, _, _ := strings.Cut(filepath.Base(last), "_")
	version, err := strconv.Atoi(digits)
	require.NoError(t, err)
	for _, name := range sums {
		require.NoError(t, os.Remove(name))
	}
	require.NoError(t, os.WriteFile(fmt.Sprintf("migrations/%05d_definitions.sum", version+1), []byte(want), 0o644))
}

// Each definition commits alone. Grants in a paragraph of their own would leave a new function open to
// everyone for a while, and a function that preceded one that it calls would fail for a while.
func TestDefinitions_AreCompleteAndFollowWhatTheyUse(t *testing.T) {
	t.Parallel()
	heading := regexp.MustCompile(`^CREATE OR REPLACE (?:(?:FUNCTION|VIEW) (\w+\.\w+)|TRIGGER )`)
	commentOrString := regexp.MustCompile(`--.*|'[^']*'`)
	qualified := regexp.MustCompile(`\w+\.\w+`)
	defined := map[string]bool{}
	used := map[string]string{}
	for _, d := range schema.Definitions() {
		match := heading.FindStringSubmatch(d.Heading())
		require.NotNil(t, match, "a paragraph must start with CREATE OR REPLACE:\n%s", d.SQL)
		code := commentOrString.ReplaceAllString(d.SQL, "")
		require.Equal(t, 1, strings.Count(code, "CREATE OR REPLACE"), "separate these with a blank line:\n%s", d.SQL)
		if name := match[1]; name != "" {
			require.False(t, defined[name], "%s is defined twice", name)
			require.Empty(t, used[name], "define %s before its first use", name)
			defined[name] = true
		}
		for _, name := range qualified.FindAllString(code, -1) {
			used[name] = d.Heading()
		}
	}
	require.Contains(t, defined, "commitlog.read")
}
