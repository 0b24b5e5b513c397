package clientapi

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// Each extension is another way to read events, so the end-to-end access tests must cover it.
func TestExtensions_AreCoveredByAccessTests(t *testing.T) {
	source := string(repo.ReadFile(t, "tools/e2e/access_kinds_test.go")) +
		string(repo.ReadFile(t, "tools/e2e/access_modes_test.go")) +
		string(repo.ReadFile(t, "tools/e2e/access_lookups_test.go"))
	for _, name := range extensions {
		if _, ok := aliases[name]; !ok {
			require.Contains(t, source, `"`+name+`"`, "add the field to the access tests")
		}
	}
}
