package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// writePage writes a Markdown file. text uses ~~~ fences because raw strings cannot contain
// backticks.
func writePage(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "page.md")
	require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(text, "~~~", fence)), 0o600))
	return path
}

// runPage runs a page and returns the report.
func runPage(t *testing.T, text string) (string, error) {
	t.Helper()
	var out strings.Builder
	err := run(t.Context(), []string{writePage(t, text)}, os.Environ(), &out)
	return out.String(), err
}

func TestRun_AcceptsMatchingOutput(t *testing.T) {
	t.Setenv("APIARY_KEY", "must not be inherited")
	out, err := runPage(t, `
# A page

~~~sh
exit 1
~~~

~~~console
$ secret=$RANDOM; echo "$secret $secret"
<secret> <secret>
$ echo "again $secret" >&2
again <secret>
$ echo "${secret:0:2} once more"
<secret:2> once more
$ echo one
> echo "two > three"
one
two > three
$ cat
$ printf 'no end of line'
no end of line
$ date +%T
<time>
$ seq 9
1
...
9
$ echo; echo 'apiary: no'; false

apiary: no
$ echo "${APIARY_KEY-none} $PWD" | sed "s:$HOME:home:"
none home
~~~

~~~console other
$ bash -c 'trap "echo end; exit 0" INT; echo ready
> until [ -e message ]; do sleep 0.01; done; cat message; while :; do sleep 0.02; done'
ready
~~~

~~~console
$ echo "it is $secret" > message.tmp; mv message.tmp message
~~~

~~~console other
it is <secret>
...
~~~
`)
	require.NoError(t, err)
	require.Regexp(t, `page\.md: 12 commands passed in \S+s\n$`, out)
}

func TestRun_ReportsErrors(t *testing.T) {
	// The delay lets the outer shell start waiting. An earlier SIGINT would kill it before it could
	// report the exit code.
	const failOnInterrupt = `bash -c 'trap "exit 7" INT; sleep 0.1; echo a; while :; do sleep 0.02; done'`
	for _, tt := range []struct{ page, want string }{
		{"~~~console\n$ echo a\nb\n~~~", "page.md:2: want:\n    b\ngot:\n    a"},
		{"~~~console\n$ echo a\n~~~", "    (nothing)\ngot:\n    a"},
		{"~~~console\n$ true\na\n~~~", "    a\ngot:\n    (nothing)"},
		{"~~~console\n$ echo a b\n<x> <x>\n~~~", "    a b"},
		{"~~~console\n$ echo a\n<x>\n$ echo b\n<x>\n~~~", "page.md:4: "},
		{"~~~console\n$ echo a\n<x:1>\n~~~", "    a"},
		{"~~~console\n$ false\n~~~", "exit code 1 without an error message"},
		{"~~~console\n$ echo apiary: no\napiary: no\n~~~", "error message with exit code 0"},
		{"~~~console\n$ exit 3\n~~~", "shell exited"},
		{"~~~console\na\n~~~", "page.md:2: output without a command"},
		{"~~~console a b\n~~~", "page.md:1: terminal name must be one word"},
		{"~~~console\n$ true\n", "unterminated code block"},
		{"~~~console x\n$ seq 2\n1\n~~~", "terminal \"x\", \"seq 2\": unexpected output\n    2"},
		{"~~~console x\n$ echo b; exec sleep 60\na\n~~~", "    a\ngot:\n    b"},
		{"~~~console x\n$ echo a\na\n~~~\n~~~console x\nb\n~~~", "page.md:6: want:\n    b"},
		{"~~~console x\n$ " + failOnInterrupt + "\na\n~~~", "exit code 7 without an error message"},
		{"~~~console x\n$ seq 2\n1\n~~~\n~~~console x\n$ true\n~~~", "printed unexpected output: 2"},
	} {
		_, err := runPage(t, tt.page)
		require.ErrorContains(t, err, tt.want, tt.page)
	}
	require.Error(t, run(t.Context(), nil, nil, &strings.Builder{}))
	require.Error(t, run(t.Context(), []string{"nowhere.md"}, nil, &strings.Builder{}))
}
