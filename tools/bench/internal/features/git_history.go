package features

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
)

// The shape of a generated repository. A commit adds about seven objects, as in a typical project.
const (
	commitsPerFile    = 10
	commitsPerTag     = 200
	filesPerDirectory = 30
	linesPerFile      = 60
	linesPerEdit      = 6
)

// newHistory returns the input for git fast-import that creates a branch main. The caller must close it.
func newHistory(commits int) io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(writeHistory(bufio.NewWriter(w), commits)) }()
	return r
}

func writeHistory(w *bufio.Writer, commits int) error {
	random := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // test data
	lines := func(n int) (lines []string) {
		for range n {
			lines = append(lines, sentence(random))
		}
		return lines
	}
	var files [][]string
	for n := range commits {
		message := sentence(random)
		fmt.Fprintf(w, "commit refs/heads/main\ncommitter Ada <ada@example.com> %d +0000\ndata %d\n%s\n",
			1_000_000_000+3600*n, len(message), message)
		if n%commitsPerFile == 0 {
			files = append(files, lines(linesPerFile))
		}
		for _, i := range []int{len(files) - 1, random.IntN(len(files))} {
			at := random.IntN(len(files[i]))
			files[i] = slices.Replace(files[i], at, min(at+linesPerEdit-1, len(files[i])), lines(linesPerEdit)...)
			text := strings.Join(files[i], "\n")
			directory := i / filesPerDirectory
			fmt.Fprintf(w, "M 644 inline part%d/package%d/file%d\ndata %d\n%s\n", directory%10, directory, i, len(text), text)
		}
		if n%commitsPerTag == 0 {
			fmt.Fprintf(w, "\nreset refs/tags/v%d\nfrom refs/heads/main\n\n", n/commitsPerTag)
		}
	}
	return w.Flush()
}

// sentence returns 5 to 19 made-up words, of which few are frequent.
func sentence(random *rand.Rand) string {
	words := make([]string, 5+random.IntN(15))
	for i := range words {
		words[i] = prose.Word(int(random.ExpFloat64() * 2000))
	}
	return strings.Join(words, " ")
}
