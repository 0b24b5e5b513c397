package doccheck

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestLinks_Resolve(t *testing.T) {
	t.Parallel()
	for _, name := range markdownFiles(t) {
		for _, link := range captures(`\]\(([^):\s]+)\)`, readFile(t, name)) {
			target := name
			file, anchor, _ := strings.Cut(link, "#")
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			if _, err := fs.Stat(root(t), target); err != nil {
				t.Errorf("%s: broken link %s", name, link)
			} else if anchor != "" && !slices.Contains(anchors(readFile(t, target)), anchor) {
				t.Errorf("%s: no heading matches the link %s", name, link)
			}
		}
	}
}

// anchors returns the IDs that GitHub generates for a page's headings.
func anchors(text string) []string {
	punctuation := regexp.MustCompile(`[^\w -]`)
	var ids []string
	for _, heading := range captures(`^#+ (.+)$`, strings.ToLower(text)) {
		ids = append(ids, strings.ReplaceAll(punctuation.ReplaceAllString(heading, ""), " ", "-"))
	}
	return ids
}

func TestIndex_ListsEveryPage(t *testing.T) {
	t.Parallel()
	for _, name := range findFiles(t, ".md", docsDir) {
		if name == docsDir+"/README.md" {
			continue
		}
		index := nearestIndex(t, name)
		if !strings.Contains(readFile(t, index), "("+strings.TrimPrefix(name, path.Dir(index)+"/")+")") {
			t.Errorf("%s does not link to %s", index, name)
		}
	}
}

// nearestIndex returns the closest README.md in or above the directory of name, other than name itself.
func nearestIndex(t *testing.T, name string) string {
	t.Helper()
	for dir := path.Dir(name); dir != docsDir; dir = path.Dir(dir) {
		index := path.Join(dir, "README.md")
		if _, err := fs.Stat(root(t), index); err == nil && index != name {
			return index
		}
	}
	return docsDir + "/README.md"
}
