package download

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
)

// manifestName is the file that lists an installation's other files, as a JSON object of paths and entries.
const manifestName = ".apiary-manifest.json"

// entry describes a file well enough to notice that it was truncated or is no longer executable. Hashing the
// files would add a second to every start.
type entry struct {
	Size       int64 `json:"size"`
	Executable bool  `json:"executable,omitempty"`
}

func entryOf(info fs.FileInfo) entry {
	return entry{Size: info.Size(), Executable: info.Mode()&0o100 != 0}
}

// writeManifest lists the files and links in dir.
func writeManifest(dir string) error {
	manifest := map[string]entry{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, file fs.DirEntry, err error) error {
		if err != nil || file.IsDir() {
			return err
		}
		info, err := file.Info()
		if err != nil {
			return err
		}
		manifest[path] = entryOf(info)
		return nil
	})
	if err != nil {
		return err
	}
	data, err := json.Marshal(manifest)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, manifestName), data, 0o644) //nolint:gosec // as public as the programs
}

// isIntact reports whether dir has a manifest, and every file that the manifest lists.
func isIntact(dir string) bool {
	var manifest map[string]entry
	data, err := os.ReadFile(filepath.Join(dir, manifestName)) //nolint:gosec // the user's own cache
	if err != nil || json.Unmarshal(data, &manifest) != nil {
		return false
	}
	for path, want := range manifest {
		info, err := os.Lstat(filepath.Join(dir, path))
		if err != nil || entryOf(info) != want {
			return false
		}
	}
	return true
}
