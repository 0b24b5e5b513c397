package mention

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFind_MatchesWholeUniqueNames(t *testing.T) {
	names := map[string][]string{"ada": {"1"}, "ada l": {"2"}, "bo": {"3", "4"}}
	require.Equal(t, []string{"2", "1"}, Find("@ada l, (@ada) @ada", names))
	require.Equal(t, []string{}, Find("@adam x@ada @bo", names))
}

func TestFind_TreatsNamesThatDifferInCaseAsShared(t *testing.T) {
	require.Empty(t, Find("@Ada", map[string][]string{"Ada": {"1"}, "ADA": {"2"}}))
	require.Equal(t, []string{"1"}, Find("@Ada", map[string][]string{"ada": {"1", "1"}, "ADA": {"1"}}))
}

func TestFind_AcceptsEmphasisAndUnspacedScripts(t *testing.T) {
	names := map[string][]string{"kim doe": {"1"}}
	for _, text := range []string{"_@kim doe_ look", "**__@kim doe__**", "请@kim doe看", "＠kim doeさん"} {
		require.Equal(t, []string{"1"}, Find(text, names), text)
	}
	require.Empty(t, Find("a_@kim doe @kim doe_bot", names))
}

func TestCandidates_EndAtWordBoundaries(t *testing.T) {
	require.Equal(t, [][]string{{"Kim", "Kim Doe", "Kim Doe,", "Kim Doe, hi"}}, Candidates("x@y @Kim Doe, hi"))
	require.Equal(t, [][]string{{"田", "田中", "田中様"}}, Candidates("3 @ $5 ＠田中様"))
}

func TestMissed_ListsUnknownAndSharedNamesOutsideCode(t *testing.T) {
	names := map[string][]string{"ada l": {"1"}, "bo": {"2", "3"}}
	require.Equal(t, []string{"@cy", "@bo"}, Missed("@ada l, _@cy_, @bo and @cy", names))
	require.Empty(t, Missed("`@param` x@cy @types/node https://x/@cy @@ -1 @5pm\n```\n@override", names))
}

func TestCandidates_DoNotSearchToTheEndOfALongRun(t *testing.T) {
	run := "@Kim" + strings.Repeat("_", 256<<10)
	require.Equal(t, Candidates(run+" "), Candidates(run+"x"))
}

func TestCandidates_StopsAtTheLimit(t *testing.T) {
	require.Len(t, Candidates(strings.Repeat("@kim\n", Max+1)), Max)
}
