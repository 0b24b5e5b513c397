package browse

import (
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/text/charset"
)

// Git's file modes.
const (
	executableMode = "100755"
	symlinkMode    = "120000"
	submoduleMode  = "160000"
)

var modeNames = map[string]string{executableMode: "executable", symlinkMode: "symlink", submoduleMode: "submodule"}

// reveal sets a file's title, and reports whether it had to replace invisible characters there or in the patch.
func reveal(file *api.FileDiff) bool {
	title := file.Path
	if file.OldPath != "" {
		title = file.OldPath + " → " + file.Path
	}
	patch := file.Patch
	file.Title = charset.RevealName(title)
	file.Patch = charset.Reveal(patch)
	return file.Title != title || file.Patch != patch
}

// warnings returns the value of api.FileDiff.Warnings.
func warnings(file api.FileDiff, hasInvisible bool) (list []string) {
	if mode := modeWarning(file.OldMode, file.NewMode); mode != "" {
		list = append(list, mode)
	}
	if hasInvisible {
		list = append(list, "Has hidden characters")
	}
	if file.Encoding != "" {
		list = append(list, "Read as "+file.Encoding)
	}
	switch {
	case file.Binary:
		list = append(list, "Not shown: binary or larger than 1 MiB")
	case file.Omitted:
		list = append(list, "Not shown: too large")
	}
	return list
}

func modeWarning(oldMode, newMode string) string {
	name, isSpecial := modeNames[newMode]
	switch {
	case newMode == "":
		return ""
	case oldMode == "" && isSpecial:
		return "New " + name
	case oldMode != newMode && isSpecial:
		return "Now " + name
	case oldMode != newMode && oldMode != "":
		return "No longer " + modeNames[oldMode]
	case newMode == symlinkMode, newMode == submoduleMode: // the patch looks like that of a file with one line
		return "Changed " + name
	}
	return ""
}
