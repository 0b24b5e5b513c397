// Package codecheck enforces the rules that no linter has, such as what each binary may link.
package codecheck

import (
	"context"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

const module = "github.com/apiary-relay/apiary/"

// forbidden lists import path prefixes that a command or package must not link, with the reason.
var forbidden = []struct {
	command string
	prefix  string
	reason  string
}{
	{"services/gateway/cmd/gateway", "github.com/jackc/pgx", "the gateway has no database"},
	{"services/gateway/cmd/gateway", "github.com/nats-io/nats-server", "only the all-in-one embeds NATS"},
	{"services/fanout/cmd/fanout", "github.com/jackc/pgx", "fanout has no database"},
	{"services/search/cmd/search", "github.com/nats-io/nats-server", "only the all-in-one embeds NATS"},
	{"services/ingest/cmd/ingest", "github.com/nats-io/nats-server", "only the all-in-one embeds NATS"},
	{"services/fanout/cmd/fanout", "github.com/nats-io/nats-server", "only the all-in-one embeds NATS"},
	{"services/ingest/cmd/ingest", "github.com/coder/websocket", "only the gateway speaks WebSocket"},
	{"services/search/cmd/search", "github.com/coder/websocket", "only the gateway speaks WebSocket"},
	{"services/fanout/cmd/fanout", "github.com/coder/websocket", "only the gateway speaks WebSocket"},
	{"services/apiary/internal/importer", module + "services/apiary/internal/cli", "the CLI imports its parts"},
	{"services/apiary/internal/importer/buzz", module + "services/apiary/internal/cli", "the CLI imports its parts"},
	{"services/apiary/internal/serve", module + "services/apiary/internal/cli", "the CLI imports its parts"},
	{"services/apiary/internal/backup", module + "services/apiary/internal/cli", "the CLI imports its parts"},
	{"services/apiary/cmd/apiary", "testing", "test code in a product binary"},
	{"tools/conformance/cmd/conformance", "testing", "test code in a program"},
	{"tools/conformance", "google.golang.org/grpc", "the suite uses only the public protocol"},
	{"tools/conformance/cmd/conformance", module + "tools/conformance/internal/naive", "the fake relay is for tests only"},
}

func TestBinaries_OmitForbiddenPackages(t *testing.T) {
	deps := map[string][]string{}
	for _, rule := range forbidden {
		if _, known := deps[rule.command]; !known {
			deps[rule.command] = dependencies(t, rule.command)
		}
		for _, dep := range deps[rule.command] {
			require.Falsef(t, dep == rule.prefix || strings.HasPrefix(dep, rule.prefix+"/"), "%s links %s: %s",
				rule.command, dep, rule.reason)
		}
	}
}

func TestServices_DoNotLinkEachOther(t *testing.T) {
	services := []string{"gateway", "ingest", "fanout", "search", "audit", "workflow", "media"}
	for _, service := range services {
		for _, dep := range dependencies(t, "services/"+service+"/cmd/"+service) {
			for _, other := range services {
				if other != service {
					require.Falsef(t, dep == module+"services/"+other || strings.HasPrefix(dep, module+"services/"+other+"/"),
						"%s links %s: services never import each other", service, dep)
				}
			}
		}
	}
}

func TestHarness_LinksNoService(t *testing.T) {
	for _, dep := range dependencies(t, "services/agent/...") {
		if name, ok := strings.CutPrefix(dep, module+"services/"); ok {
			require.Regexp(t, `^agent(/|$)`, name, "the harness runs on its owner's machine, and uses only the public API")
		}
	}
}

func TestSDK_LinksNoServerCode(t *testing.T) {
	for _, dep := range dependencies(t, "pkg/sdk") {
		require.NotRegexp(t, `grpc|protobuf|pgx|nats|opentelemetry|prometheus`, dep)
		if name, ok := strings.CutPrefix(dep, module); ok {
			require.Regexp(t, `^pkg/(sdk|api|nostr|text/(uuids|yamldoc))\b`, name)
		}
	}
}

// dependencies returns the import paths that a command links.
func dependencies(t *testing.T, command string) []string {
	t.Helper()
	return strings.Fields(goList(t, "-deps", module+command))
}

// If a package has test files of its own, Go compiles it again for its tests. It then also compiles again
// every package between those tests and the package, such as a fixture and all that the fixture imports.
func TestTests_RecompileNoOtherPackage(t *testing.T) {
	// go list names such a copy "PACKAGE [TESTED.test]", and ForTest is TESTED.
	const format = `{{if .ForTest}}{{.ForTest}} {{.ImportPath}}{{end}}`
	out := goList(t, "-test", "-deps", "-tags", "integration", "-f", format, "work")
	require.NotEmpty(t, out)
	for line := range strings.Lines(out) {
		fields := strings.Fields(line)
		tested := fields[0]
		copied := fields[1]
		if copied != tested && copied != tested+"_test" {
			t.Errorf("the tests of %s recompile %s; see %q in services/docs/how-to/test.md",
				tested, copied, "Choose where a test goes")
		}
	}
}

func goList(t *testing.T, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	list := exec.CommandContext(ctx, "go", append([]string{"list"}, args...)...)
	list.Dir = repo.Root(t)
	out, err := list.Output()
	require.NoError(t, err, "go list %q", args)
	return string(out)
}
