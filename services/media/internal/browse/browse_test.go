package browse

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const sampleDiff = ":100644 100644 a b M\x00one\x00:100644 100755 a b R90\x00old\x00new\x00\x00" +
	"diff --git a/one b/one\n--- a/one\n+++ b/one\n@@ -1 +1 @@\n-a\n+b\n" +
	"diff --git a/old b/new\n--- a/old\n+++ b/new\n@@ -1 +1 @@\n-c\n+d\n"

func TestParseDiff_NeverPassesOffAPartAsTheWhole(t *testing.T) {
	whole, more := parseDiff(sampleDiff, false, 1)
	require.Len(t, whole, 2)
	require.False(t, more)
	for n := range len(sampleDiff) {
		files, more := parseDiff(sampleDiff[:n], true, 1)
		require.True(t, more || len(files) == len(whole), n)
		for i, file := range files {
			require.Equal(t, whole[i].Path, file.Path, n)
			if !file.Omitted {
				require.Equal(t, whole[i], file, n)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sampleDiff, false)
	f.Add(strings.Repeat("a", idLength)+"\n\n1\nname\nemail\nmessage", true)
	f.Fuzz(func(t *testing.T, out string, truncated bool) {
		files, _ := parseDiff(out, truncated, fileShares)
		require.LessOrEqual(t, len(files), maxFiles)
		require.LessOrEqual(t, len(parseCommit(out).Message), maxMessage)
	})
}
