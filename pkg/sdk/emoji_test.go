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
