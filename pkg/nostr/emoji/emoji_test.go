package emoji

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

func TestCheckName_RefusesTheWebAppsStandardNames(t *testing.T) {
	lock := repo.ReadFile(t, "services/web/package-lock.json")
	version := regexp.MustCompile(`"node_modules/gemoji": {\s*"version": "(.*?)"`).FindSubmatch(lock)[1]
	require.Contains(t, standardEmoji, "gemoji@"+string(version)+" ", "run: make web && pkg/nostr/emoji/names.sh")
	require.ErrorContains(t, CheckName("white_check_mark"), "standard emoji")
	require.NoError(t, CheckName("ship-it"))
}

func TestCodesIn_NeedsNoLetter(t *testing.T) {
	require.Equal(t, []string{":404:", ":-_-:", ":ship-it:"}, codesIn("oops:404::-_-: at 10:30:00 :ship-it:"))
	require.Empty(t, codesIn("from 9:15 until 10:30:00"))
}
