package summary

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPrint_EndsWithResultLine(t *testing.T) {
	left := NewTable("SCENARIO", "PAUSE")
	left.Add("restore", 1500*time.Millisecond)
	left.Addf("%s\t%.1f ms", "100% loss", 0.25)
	right := NewTable("NIP", "PASSED")
	right.AlignRight = true
	right.Add(1, 12)
	right.Notes = []string{"first", "second"}
	var out strings.Builder
	require.NoError(t, Print(&out, map[string]int{"missed": 0}, left, NewTable("EMPTY"), right))
	require.Equal(t, `SCENARIO   PAUSE
restore    1.5s
100% loss  0.2 ms

  NIP  PASSED
    1      12

first
second
RESULT {"missed":0}
`, out.String())
}

func TestPrint_KeepsTablesIfResultHasNoJSONForm(t *testing.T) {
	table := NewTable("RATIO")
	table.Add(math.NaN())
	var out strings.Builder
	require.Error(t, Print(&out, math.NaN(), table))
	require.Equal(t, "RATIO\nNaN\n", out.String())
}

func TestQuantile_SelectsByRank(t *testing.T) {
	values := []int{40, 10, 30, 20}
	for q, want := range map[float64]int{0: 10, 0.49: 20, 0.5: 30, 0.99: 40, 1: 40} {
		require.Equal(t, want, Quantile(values, q), q)
	}
	require.Equal(t, []int{40, 10, 30, 20}, values)
	require.Zero(t, Quantile([]time.Duration(nil), 0.5))
}
