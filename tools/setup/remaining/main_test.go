package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const self = "github.com/apiary-relay/apiary/tools/setup/remaining"

func TestRun_SelectsWhatDidNotPassInFull(t *testing.T) {
	t.Parallel()
	event := func(action, pkg, test string) string {
		return `{"Action":"` + action + `","Package":"` + pkg + `","Test":"` + test + `"}` + "\n"
	}
	name := t.Name()
	selected := "-run ^(" + name + ")$ " + self + "\n"
	for results, want := range map[string]string{
		event("pass", self, name):    "-run ^()$ \n",
		"":                           selected,
		event("skip", self, name):    selected,
		event("fail", self, name):    selected,
		event("pass", "other", name): selected,
		event("pass", self, name+"/a") + event("skip", self, name+"/b") + event("pass", self, name): selected,
	} {
		path := filepath.Join(t.TempDir(), "results.json")
		require.NoError(t, os.WriteFile(path, []byte(results), 0o600))
		var out strings.Builder
		require.NoError(t, run(t.Context(), []string{path, "."}, &out))
		require.Equal(t, want, out.String(), results)
	}
}
