package doccheck

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// CI installs the chart's version. If the golden files were from another, it would not compare them.
func TestPostgres_HasOneMajorVersion(t *testing.T) {
	t.Parallel()
	want := []string{strconv.Itoa(pgtest.ChartMajor)}
	for name, pattern := range map[string]string{
		"charts/apiary/values.yaml":   `^ *image: postgres:(\d+)`,
		"deploy/compose/compose.yaml": `^ *image: postgres:(\d+)`,
		docsDir + "/how-to/test.md":   `major version, which is (\d+)`,
	} {
		require.Equal(t, want, captures(pattern, readFile(t, name)), "%s must agree with pgtest.ChartMajor", name)
	}
}
