package drift

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Fact is an item that a checkout has.
type Fact struct {
	Item
	// Source is the path of a file that names the item.
	Source string
}

// source says where to find the items of a category.
type source struct {
	category Category
	// files matches slash-separated paths.
	files *regexp.Regexp
	names func(file, text string) []string
}

var sources = []source{
	{Kind, regexp.MustCompile(`^crates/buzz-core/src/kind\.rs$`), kindNumbers},
	{Info, regexp.MustCompile(`^crates/buzz-relay/src/nip11\.rs$`), infoFields},
	{Info, regexp.MustCompile(`^crates/buzz-relay/src/nip11\.rs$`), captures(`"((?:nip|buzz)-[a-z0-9-]+)"`)},
	{
		Info, regexp.MustCompile(`^crates/buzz-(core|relay)/src/.*\.rs$`),
		captures(`const \w*EXTENSION: &(?:'static )?str =\s*"([^"]+)"`),
	},
	{
		// This also finds some headers and keys of other objects. Listing those is safer than missing a field.
		Filter, regexp.MustCompile(`^crates/buzz-relay/src/(protocol|api/bridge|api/bridge/\w+)\.rs$`),
		captures(`(?:\.get\(|\.contains_key\(|extension_flag\(\s*&?\w+,)\s*"([\w#-]+)"`),
	},
	{Spec, regexp.MustCompile(`^(NOSTR|docs/nips/[^/]+)\.md$`), specName},
}

// Extract returns the items of a checkout of block/buzz, sorted. It matches patterns in Rust source, so it fails
// if one of them finds nothing: Buzz has then moved the code, and an empty list would hide any drift.
func Extract(checkout fs.FS) ([]Fact, error) {
	files, err := listFiles(checkout)
	if err != nil {
		return nil, err
	}
	var facts []Fact
	for _, s := range sources {
		before := len(facts)
		for _, file := range files {
			if !s.files.MatchString(file) {
				continue
			}
			data, err := fs.ReadFile(checkout, file)
			if err != nil {
				return nil, err
			}
			text := strings.ReplaceAll(string(data), "\r\n", "\n")
			for _, name := range s.names(file, testModule.ReplaceAllString(text, "")) {
				facts = append(facts, Fact{Item{s.category, name}, file})
			}
		}
		if len(facts) == before {
			return nil, fmt.Errorf("found no %s in the files that match %s; is this a checkout of block/buzz?",
				s.category, s.files)
		}
	}
	slices.SortStableFunc(facts, func(a, b Fact) int {
		return cmp.Or(cmp.Compare(a.Category, b.Category), cmp.Compare(a.Name, b.Name))
	})
	return slices.CompactFunc(facts, func(a, b Fact) bool { return a.Item == b.Item }), nil
}

// listFiles returns the paths in a checkout, without tests, build output and hidden directories.
func listFiles(checkout fs.FS) (files []string, err error) {
	err = fs.WalkDir(checkout, ".", func(file string, entry fs.DirEntry, err error) error {
		switch name := path.Base(file); {
		case err != nil || file == ".":
			return err
		case entry.IsDir() && (name[0] == '.' || slices.Contains([]string{"target", "node_modules", "tests"}, name)):
			return fs.SkipDir
		case !entry.IsDir() && !strings.HasSuffix(name, "tests.rs"):
			files = append(files, file)
		}
		return nil
	})
	return files, err
}

// testModule matches a top-level module of unit tests, as rustfmt formats it.
var testModule = regexp.MustCompile(`(?ms)^#\[cfg\(test\)\]\n(?:pub\S* )?mod \w+ \{$.*?^\}`)

// captures returns a function that returns the first group of each match.
func captures(pattern string) func(file, text string) []string {
	re := regexp.MustCompile(pattern)
	return func(_, text string) (names []string) {
		for _, match := range re.FindAllStringSubmatch(text, -1) {
			names = append(names, match[1])
		}
		return names
	}
}

var kindConstant = regexp.MustCompile(`pub const (\w+): u(?:16|32) =\s*([\d_]+);`)

func kindNumbers(_, text string) (numbers []string) {
	for _, match := range kindConstant.FindAllStringSubmatch(text, -1) {
		if !strings.HasSuffix(match[1], "_MIN") && !strings.HasSuffix(match[1], "_MAX") { // the bounds of ranges
			numbers = append(numbers, strings.ReplaceAll(match[2], "_", ""))
		}
	}
	return numbers
}

var (
	infoStruct = regexp.MustCompile(`(?ms)^pub struct (RelayInfo|RelayLimitation) \{$(.*?)^\}`)
	infoField  = regexp.MustCompile(`(?:rename = "(\w+)"[^\]]*\]\s*)?pub (\w+):`)
)

func infoFields(_, text string) (names []string) {
	for _, object := range infoStruct.FindAllStringSubmatch(text, -1) {
		prefix := ""
		if object[1] == "RelayLimitation" {
			prefix = "limitation."
		}
		for _, field := range infoField.FindAllStringSubmatch(object[2], -1) {
			names = append(names, prefix+cmp.Or(field[1], field[2]))
		}
	}
	return names
}

func specName(file, text string) []string {
	hash := sha256.Sum256([]byte(text))
	return []string{fmt.Sprintf("%s@%x", strings.TrimSuffix(path.Base(file), ".md"), hash[:4])}
}
