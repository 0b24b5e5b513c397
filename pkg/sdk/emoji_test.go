package sdk

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

func TestCheckEmojiName_RefusesTheWebAppsStandardNames(t *testing.T) {
	lock := repo.ReadFile(t, "services/web/package-lock.json")
	version := regexp.MustCompile(`"node_modules/gemoji": {\s*"version": "(.*?)"`).FindSubmatch(lock)[1]
	require.Contains(t, standardEmoji, "gemoji@"+string(version)+" ", "run emoji_names.sh")
	require.ErrorContains(t, CheckEmojiName("white_check_mark"), "standard emoji")
	require.NoError(t, CheckEmojiName("ship-it"))
}

func TestEmojiCodes_NeedNoLetter(t *testing.T) {
	require.Equal(t, []string{":404:", ":-_-:", ":ship-it:"}, emojiCodes("oops:404::-_-: at 10:30:00 :ship-it:"))
	require.Empty(t, emojiCodes("from 9:15 until 10:30:00"))
}
