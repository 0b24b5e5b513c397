package doccheck

import (
	"fmt"
	"go/ast"
	"go/token"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/testkit/bustest"
)

// subjectNames maps the exported identifiers of package subject to their form in subjects.md.
var subjectNames = map[string]string{
	"StreamEvents":    subject.StreamEvents,
	"StreamEphemeral": subject.StreamEphemeral,
	"AllEvents":       subject.AllEvents,
	"AllEphemeral":    subject.AllEphemeral,
	"AllControl":      subject.AllControl,
	"Events":          strings.TrimSuffix(subject.Events(0), "0") + "<partition>",
	"Ephemeral":       strings.TrimSuffix(subject.Ephemeral(0), "0") + "<partition>",
	"Control":         strings.TrimSuffix(subject.Control(1), "1") + "<community>",
	"AllPairing":      subject.AllPairing,
	"Inbox":           subject.Inbox("<service>"),
	"Committed":       subject.Committed,
	"RolledBack":      subject.RolledBack,
	"Usage":           subject.Usage,
	"Pairing":         "apiary.v1.pair.<community>.<pubkey>",
	"BucketPresence":  subject.BucketPresence,
	"PresenceKey":     "<community>.<pubkey>.<gateway>",

	"AllStatusRequests": subject.AllStatusRequests,
	"AllStatusReplies":  subject.AllStatusReplies,
	"StatusRequest":     subject.StatusRequest("*"),
	"StatusReply":       subject.StatusReply(subject.StatusRequest("*")),
}

// exported returns the exported constants and functions in files, excluding parsers.
func exported(files []*ast.File) []string {
	var list []string
	for _, file := range files {
		for _, decl := range file.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				list = append(list, d.Name.Name)
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					if v, ok := spec.(*ast.ValueSpec); ok && d.Tok == token.CONST {
						for _, name := range v.Names {
							list = append(list, name.Name)
						}
					}
				}
			}
		}
	}
	return slices.DeleteFunc(list, func(name string) bool {
		return !ast.IsExported(name) || strings.HasPrefix(name, "Parse")
	})
}

func TestSubjects_ListEveryName(t *testing.T) {
	t.Parallel()
	require.ElementsMatch(t, exported(sources(t, "pkg/bus/subject")), slices.Collect(maps.Keys(subjectNames)),
		"package subject (A) and this test's table (B)")
	text := page(t, "reference/subjects.md")
	for _, name := range subjectNames {
		row(t, text, name)
	}
}

func TestSubjects_NameTheirServices(t *testing.T) {
	t.Parallel()
	text := page(t, "reference/subjects.md")
	const use = `\bsubject\.(Events|Ephemeral|Control|AllControl|Committed|BucketPresence)\b`
	for _, file := range productionFiles(t, ".go", "services") {
		service := strings.Split(file, "/")[1]
		for _, name := range captures(use, readFile(t, file)) {
			require.Contains(t, row(t, text, subjectNames[name]), service, "%s uses subject.%s", file, name)
		}
	}
}

// The stream configuration is read back from a server, so it includes the server's defaults.
func TestStreams_MatchServerConfig(t *testing.T) {
	t.Parallel()
	server := bustest.New(t)
	require.NoError(t, server.Connect(t).EnsureStreams(t.Context(), bus.StreamOptions{}))
	conn, err := nats.Connect("", nats.InProcessServer(server))
	require.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	text := page(t, "reference/subjects.md")
	streams := js.ListStreams(t.Context())
	count := 0
	for info := range streams.Info() {
		count++
		c := info.Config
		require.Equal(t, jetstream.LimitsPolicy, c.Retention)
		require.Equal(t, jetstream.DiscardOld, c.Discard)
		require.Negative(t, c.MaxMsgs, "no limit")
		cells := strings.Split(row(t, text, c.Name), " | ")
		require.Contains(t, cells[1], "`"+strings.Join(c.Subjects, "`, `")+"`", c.Name)
		require.Equal(t, strings.ToLower(c.Storage.String()), cells[2], c.Name)
		require.Equal(t, formatDuration(c.MaxAge), cells[3], c.Name)
		require.Regexp(t, "^"+formatSize(c.MaxBytes)+" ", cells[4], c.Name)
		require.Equal(t, formatDuration(c.Duplicates)+" |", cells[5], c.Name)
	}
	require.NoError(t, streams.Err())
	require.NotZero(t, count)
	require.Equal(t, count, strings.Count(section(t, text, "Streams"), "\n| `"), "number of documented streams")
}

// formatDuration formats a duration without trailing zero units: 24h instead of 24h0m0s.
func formatDuration(d fmt.Stringer) string {
	s := d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(s, zero) {
			s = s[:len(s)-2]
		}
	}
	return s
}

func formatSize(n int64) string {
	if n%(1<<30) == 0 {
		return fmt.Sprintf("%d GiB", n>>30)
	}
	return fmt.Sprintf("%d MiB", n>>20)
}

func TestSubjects_PayloadsExist(t *testing.T) {
	t.Parallel()
	payloads := captures("^\\| `[^`]+` \\| `([A-Z]\\w+)`", page(t, "reference/subjects.md"))
	require.NotEmpty(t, payloads)
	require.Subset(t, captures(`^message (\w+)`, readAll(t, findFiles(t, ".proto", "proto/apiary"))), payloads)
}
