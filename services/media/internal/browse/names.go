package browse

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// quotePath converts a path in Git to its form in the API. See api.TreeEntry.Name. Decoding a name would
// not do, because two files could then share it.
func quotePath(path string) string {
	names := strings.Split(path, "/")
	for i, name := range names {
		if !utf8.ValidString(name) || strings.HasPrefix(name, `"`) {
			names[i] = strconv.Quote(name)
		}
	}
	return strings.Join(names, "/")
}

// unquotePath reverses quotePath. It keeps names that quotePath cannot have written, so that quoting
// cannot hide "..", a slash or a NUL from validation.
func unquotePath(path string) string {
	names := strings.Split(path, "/")
	for i, name := range names {
		raw, err := strconv.Unquote(name)
		if err == nil && quotePath(raw) == name && !strings.Contains(raw, "\x00") {
			names[i] = raw
		}
	}
	return strings.Join(names, "/")
}
