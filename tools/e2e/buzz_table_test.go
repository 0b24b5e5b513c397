package e2e_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
	"github.com/apiary-relay/apiary/tools/internal/drift"
)

// TestBuzzTable keeps the table of the command buzzdrift true.
func TestBuzzTable(t *testing.T) {
	t.Parallel()
	runHosted(t, map[string]func(*testing.T, hosting){
		"kinds": testTableKinds, "NIP-11": testTableInfo, "filter fields": testTableFilters,
	})
}

// classified maps the names of a category to whether they are implemented. It omits the harmless ones.
func classified(t *testing.T, category drift.Category) map[string]bool {
	t.Helper()
	table, err := drift.Table()
	require.NoError(t, err)
	implemented := map[string]bool{}
	for item, status := range table {
		if item.Category == category && status != drift.Harmless {
			implemented[item.Name] = status == drift.Implemented
		}
	}
	require.NotEmpty(t, implemented)
	return implemented
}

func testTableKinds(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	for name, implemented := range classified(t, drift.Kind) {
		number, err := strconv.ParseUint(name, 10, 16)
		require.NoError(t, err)
		k := nostr.Kind(number)
		rules := kind.Of(k)
		require.True(t, rules.Known, "kind %d is not registered", k)
		if implemented && rules.Sender != kind.Command {
			require.NotContains(t, []kind.Sender{kind.Unsupported, kind.Reserved}, rules.Sender, "kind %d", k)
			continue
		}
		// A command with an unknown tag is never executed, and its refusal shows whether it has a handler.
		v := alice.Publish(alice.Sign(nostrtest.Kind(k), nostrtest.Channel("room"), nostrtest.Tag("no-such-tag")))
		if implemented {
			require.NotEqual(t, "invalid: kind "+name+" is not supported", v.Message)
		} else {
			require.Regexp(t, "^(invalid|restricted): .*(is not supported|kind$|cannot be submitted)", v.Message, "kind %d", k)
		}
	}
}

func testTableInfo(t *testing.T, h hosting) {
	t.Helper()
	_, body := e2e.HTTP(t, http.MethodGet, h.cluster.Gateway(0), h.host, "/",
		http.Header{"Accept": {"application/nostr+json"}}, "")
	var fields map[string]any
	var nested struct {
		Extensions []string `json:"supported_extensions"`
		Limitation map[string]any
	}
	require.NoError(t, json.Unmarshal([]byte(body), &fields))
	require.NoError(t, json.Unmarshal([]byte(body), &nested))
	for name, value := range nested.Limitation {
		fields["limitation."+name] = value
	}
	for name, implemented := range classified(t, drift.Info) {
		require.Equal(t, implemented, fields[name] != nil || slices.Contains(nested.Extensions, name), name)
	}
}

func testTableFilters(t *testing.T, h hosting) {
	t.Helper()
	for name, implemented := range classified(t, drift.Filter) {
		_, body := h.post("alice", "/query", `[{"`+name+`":{}}]`)
		require.Equal(t, implemented, !strings.Contains(body, "unknown elements"), "%s: %s", name, body)
	}
}
