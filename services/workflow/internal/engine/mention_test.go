package engine

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFindMentions_KeepsTheDefinitionsAfterAnUnclosedCodeBlock(t *testing.T) {
	t.Parallel()
	keysByName := map[string][]string{"Ada": {"a"}, "Bo": {"b"}, "Cy": {"c"}}
	mentions, prompts := findMentions("Alert: @Bo\n```\n@Cy failed\n@Ada", "Alert: {{trigger.text}}\n@Ada", keysByName)
	require.Equal(t, []string{"b", "a"}, mentions)
	require.Equal(t, []string{"a"}, prompts)
}
