package slack

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/apiary-relay/apiary/pkg/jsonvalue"
)

const (
	// maxItemBytes limits one message, user or conversation, whose decoded form is held in memory.
	maxItemBytes = 4 << 20
	// The contents of an archive may be maxExpansion times its size, plus expansionAllowance bytes.
	// Real exports expand about tenfold.
	maxExpansion       = 100
	expansionAllowance = 64 << 20
)

// dayName matches the file of one day's messages.
var dayName = regexp.MustCompile(`^\d{4}-\d\d-\d\d\.json$`)

// archive is the directory of an export's ZIP file. Nothing is ever extracted by name.
type archive struct {
	// files is indexed by path, in Unicode NFC and relative to the folder that has the user list.
	files map[string]*zip.File
	// days holds each folder's message files, oldest first.
	days map[string][]*zip.File
}

func openArchive(r io.ReaderAt, size int64) (*archive, error) {
	z, err := zip.NewReader(r, size)
	if err != nil {
		return nil, fmt.Errorf("not a complete ZIP file: %w", err)
	}
	entries, err := checkEntries(z.File, size)
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(entries))
	root, ok := findRoot(names)
	if !ok {
		return nil, errors.New("not a Slack export: it has no users.json")
	}
	a := &archive{files: map[string]*zip.File{}, days: map[string][]*zip.File{}}
	for _, full := range names {
		name, inside := strings.CutPrefix(full, root)
		folder, base := path.Split(name)
		if !inside {
			continue
		}
		// One community would show each workspace's public channels to the members of all.
		if strings.HasPrefix(folder, "teams/") && base == "channels.json" {
			return nil, errors.New("the export has several Enterprise Grid workspaces; export each on its own")
		}
		a.files[name] = entries[full]
		if dayName.MatchString(base) {
			folder = strings.TrimSuffix(folder, "/")
			a.days[folder] = append(a.days[folder], entries[full])
		}
	}
	return a, nil
}

// checkEntries returns the regular files by name. Package zip enforces their declared sizes.
func checkEntries(list []*zip.File, archiveBytes int64) (map[string]*zip.File, error) {
	entries := map[string]*zip.File{}
	budget := uint64(maxExpansion*archiveBytes + expansionAllowance)
	for _, f := range list {
		name := norm.NFC.String(strings.TrimSuffix(f.Name, "/"))
		switch {
		case !fs.ValidPath(name) || strings.Contains(name, `\`):
			return nil, fmt.Errorf("entry %.80q has an unsafe name", f.Name)
		case f.Mode().IsDir():
			continue
		case !f.Mode().IsRegular():
			return nil, fmt.Errorf("entry %.80q is not a regular file", f.Name)
		case entries[name] != nil:
			return nil, fmt.Errorf("entry %.80q occurs twice", f.Name)
		case f.UncompressedSize64 > budget:
			return nil, fmt.Errorf("the contents are more than %d times as large as the archive", maxExpansion)
		}
		budget -= f.UncompressedSize64
		entries[name] = f
	}
	return entries, nil
}

// findRoot returns the shortest path prefix of a user list. An export that was unpacked and zipped
// again is inside a folder.
func findRoot(names []string) (root string, ok bool) {
	for _, name := range names {
		folder, base := path.Split(name)
		if (base == "users.json" || base == "org_users.json") && (!ok || len(folder) < len(root)) {
			root = folder
			ok = true
		}
	}
	return root, ok
}

// eachItem calls visit for each object of the JSON array in f. A nil f has no items.
func eachItem(f *zip.File, visit func(jsonvalue.Value) error) error {
	if f == nil {
		return nil
	}
	r, err := f.Open()
	if err == nil {
		defer r.Close()
		err = decodeItems(r, visit)
	}
	if err != nil {
		return fmt.Errorf("%.120q: %w", f.Name, err)
	}
	return nil
}

func decodeItems(r io.Reader, visit func(jsonvalue.Value) error) error {
	limited := &io.LimitedReader{R: r, N: maxItemBytes}
	d := json.NewDecoder(limited)
	first, err := d.Token()
	if err == nil && first == nil {
		return nil // slackdump writes null for an empty list
	}
	if first != json.Delim('[') {
		return errors.New("not a JSON array")
	}
	for d.More() {
		item, err := jsonvalue.Decode(d)
		switch {
		case err != nil && limited.N == 0:
			return fmt.Errorf("an item exceeds %d bytes", maxItemBytes)
		case err != nil:
			return err
		case !item.IsObject():
			return errors.New("an item is not an object")
		}
		if err := visit(item); err != nil {
			return err
		}
		limited.N = maxItemBytes
	}
	if _, err := d.Token(); err != nil {
		return fmt.Errorf("the array is incomplete: %w", err)
	}
	// Reading to the end also verifies the checksum.
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("the file is damaged, or has data after the array")
	}
	return nil
}
