package doccheck

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// gatewayRoutes returns the community and operator routes in the form "GET /path/{name}".
func gatewayRoutes(t *testing.T) []string {
	t.Helper()
	table := strings.NewReplacer("{$}", "", "...}", "}").Replace(readFile(t, "services/gateway/routes.go"))
	routes := captures(`\.Handle\("([^"]+)"`, table)
	require.Len(t, routes, strings.Count(table, ".Handle("), "every pattern must be a string literal")

	operator := readFile(t, "services/gateway/internal/operatorapi/api.go")
	for prefix, pattern := range map[string]string{
		"/operator/communities": `^\s+"([^"]*":\s+\{http\.Method.*)$`,
		"":                      `HandleFunc\("(/operator/[^"]+", .*\n.*)$`,
	} {
		for _, entry := range captures(pattern, operator) {
			path, _, _ := strings.Cut(entry, `"`)
			for _, method := range captures(`http\.Method(\w+)`, entry) {
				routes = append(routes, strings.ToUpper(method)+" "+prefix+path)
			}
		}
	}
	return routes
}

func TestOpenAPI_MatchesRoutes(t *testing.T) {
	text := page(t, "reference/openapi.yaml")
	var spec struct{ Paths, Components map[string]map[string]any }
	require.NoError(t, yaml.Unmarshal([]byte(text), &spec))

	var documented []string
	for path, operations := range spec.Paths {
		for method := range operations {
			if method != "parameters" {
				documented = append(documented, strings.ToUpper(method)+" "+path)
			}
		}
	}
	require.ElementsMatch(t, gatewayRoutes(t), documented, "list A is the gateway, and list B is openapi.yaml")

	for _, ref := range captures(`#/components/([\w/]+)`, text) {
		group, name, _ := strings.Cut(ref, "/")
		require.NotNil(t, spec.Components[group][name], "unresolved reference to %s", ref)
	}
}
