package edge

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
)

func TestSupportedNIPs_MatchDocumentation(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/nips.md")
	require.NoError(t, err)
	var advertised []int
	for _, row := range regexp.MustCompile(`(?m)^\| (\d+) \| ● \|`).FindAllStringSubmatch(string(text), -1) {
		n, err := strconv.Atoi(row[1])
		require.NoError(t, err)
		advertised = append(advertised, n)
	}
	require.Equal(t, supportedNIPs, advertised)
	require.True(t, slices.IsSorted(advertised))
}

func TestSupportedNIPs_OmitSignedStateWithoutRelayKey(t *testing.T) {
	require.Equal(t, supportedNIPs, (&Info{Self: "key"}).nips(&Community{Community: authz.Community{Closed: true}}))
	without := (&Info{}).nips(&Community{Community: authz.Community{Closed: true}})
	require.Len(t, without, len(supportedNIPs)-2)
	require.NotContains(t, without, 29)
	require.NotContains(t, without, 43)
}
