package drift

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// checkout returns invented files with the layout of Buzz's.
func checkout(newline string) fstest.MapFS {
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"crates/buzz-core/src/kind.rs": `pub const KIND_HONEY: u32 = 45_900;
pub const HIVE_KIND_MAX: u32 = 45999;
pub const SWARM: u32 = 9;`,
		"crates/buzz-core/src/wax.rs": `pub const WAX_EXTENSION: &str = "wax-v2";`,
		"crates/buzz-relay/src/nip11.rs": `pub struct RelayInfo {
    pub combs: u32,
    #[serde(rename = "type", default)]
    pub hive_type: String,
}
pub struct RelayLimitation {
    pub max_bees: u32,
}
pub struct Other {
    pub ignored: u32,
}
#[cfg(test)]
mod tests {
    fn example() {
        list.push("buzz-only-in-a-test");
    }
}
fn list() { list.push("buzz-pollen"); }`,
		"crates/buzz-relay/src/api/bridge.rs": `raw.get("nectar"); ` +
			`extension_flag(raw, "smoke"); raw.get("nectar")`,
		"crates/buzz-relay/src/api/bridge/queen.rs":       "f\n    .get(\n\"#queen\")",
		"crates/buzz-relay/src/api/bridge/queen_tests.rs": `f.get("only_in_a_test")`,
		"docs/nips/NIP-ZZ.md":                             "Bees\ndance.\n",
	} {
		files[name] = &fstest.MapFile{Data: []byte(strings.ReplaceAll(text, "\n", newline))}
	}
	return files
}

func extractNames(t *testing.T, files fstest.MapFS) (names []string) {
	t.Helper()
	facts, err := Extract(files)
	require.NoError(t, err)
	for _, fact := range facts {
		names = append(names, string(fact.Category)+" "+fact.Name)
	}
	return names
}

func TestExtract_FindsEachCategory(t *testing.T) {
	for _, newline := range []string{"\n", "\r\n"} {
		require.Equal(t, []string{
			"filter #queen", "filter nectar", "filter smoke", "kind 45900", "kind 9", "nip11 buzz-pollen", "nip11 combs",
			"nip11 limitation.max_bees", "nip11 type", "nip11 wax-v2", "spec NIP-ZZ@c8365c02",
		}, extractNames(t, checkout(newline)))
	}
}

func TestExtract_NoticesAChangedSpecification(t *testing.T) {
	changed := checkout("\n")
	changed["docs/nips/NIP-ZZ.md"].Data = []byte("Bees\nsleep.\n")
	require.NotEqual(t, extractNames(t, checkout("\n")), extractNames(t, changed))
}

func TestExtract_FailsIfTheCodeHasMoved(t *testing.T) {
	moved := checkout("\n")
	delete(moved, "crates/buzz-core/src/kind.rs")
	_, err := Extract(moved)
	require.ErrorContains(t, err, "found no kind")
}

func TestParseTable_RejectsMistakes(t *testing.T) {
	for _, text := range []string{"kind refused", "kind maybe 1", "route refused /a", "kind refused 1\nkind harmless 1"} {
		_, err := parseTable(text)
		require.Error(t, err, text)
	}
	statuses, err := parseTable("# A comment\n\nfilter implemented #a b\n")
	require.NoError(t, err)
	require.Equal(t, map[Item]Status{{Filter, "#a"}: Implemented, {Filter, "b"}: Implemented}, statuses)
}
