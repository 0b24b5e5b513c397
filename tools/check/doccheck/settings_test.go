package doccheck

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// defaults returns the default value of each setting, keyed by flag name.
func defaults(t *testing.T) map[string]string {
	t.Helper()
	var settings []struct{ Name, Default string }
	require.NoError(t, json.Unmarshal([]byte(page(t, "reference/settings.json")), &settings))
	values := make(map[string]string)
	for _, s := range settings {
		values[s.Name] = s.Default
	}
	return values
}

// Only flags with a dot are checked, because the others can belong to any program.
// Alertmanager's flags have dots too, as do some that are not settings.
func TestSettings_CitedFlagsExist(t *testing.T) {
	t.Parallel()
	values := defaults(t)
	const alertmanagerFlags = "config.file storage.path web.listen-address cluster.listen-address alertmanager.url"
	const commandFlags = " archive.s3.bucket archive.s3.endpoint to.data to.media.s3.bucket " +
		"buzz.open buzz.ignore buzz.waive"
	for flag := range strings.FieldsSeq(alertmanagerFlags + commandFlags) {
		values[flag] = ""
	}
	for _, name := range markdownFiles(t) {
		for _, flag := range captures(`--([a-z]+(?:\.[a-z0-9-]+)+)`, readFile(t, name)) {
			if _, ok := values[flag]; !ok {
				t.Errorf("%s: unknown flag --%s", name, flag)
			}
		}
	}
}

// A page states a default by following the value with its flag: 256 KiB (`--max-content-size`).
func TestSettings_CitedDefaultsAreCurrent(t *testing.T) {
	t.Parallel()
	const flagPattern = "\\(`--([a-z0-9.-]+)`\\)"
	cited := regexp.MustCompile(`(\d[\w,.]*(?: [KMG]iB)?)(?: bytes)?\s+` + flagPattern)
	normalize := strings.NewReplacer(",", "", " ", "")
	values := defaults(t)
	for _, name := range markdownFiles(t) {
		for _, match := range cited.FindAllStringSubmatch(readFile(t, name), -1) {
			if value, flag := match[1], match[2]; normalize.Replace(value) != values[flag] {
				t.Errorf("%s: --%s is documented as %s, but its default is %q", name, flag, value, values[flag])
			}
		}
	}
	limits := page(t, "reference/limits.md")
	require.Regexp(t, cited, limits)
	require.Empty(t, captures(flagPattern, cited.ReplaceAllString(limits, "")), "limits.md: flags without a value")
}
