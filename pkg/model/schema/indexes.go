package schema

import (
	"regexp"
	"strings"
)

// Index is one paragraph of a file in indexes/. It is an index on a table that grows with a community's
// history, so building it can take many minutes. The services must work, if slowly, without it.
type Index struct {
	// Schema and Name are unqualified, such as "ingest" and "events_outside".
	Schema, Name string
	// On is the rest of the CREATE INDEX statement, from the word ON.
	On string
	// Then holds further statements about the finished index, or is empty.
	Then string
}

var createIndex = regexp.MustCompile(`(?s)^CREATE INDEX (\w+) (ON (\w+)\..*?);(.*)`)

// Indexes returns the indexes that postgres.BuildIndexes builds, in that order.
func Indexes() (list []Index) {
	for paragraph := range strings.SplitSeq(read("indexes/*.sql"), "\n\n") {
		if code := leadingComment.ReplaceAllString(paragraph, ""); code != "" {
			m := createIndex.FindStringSubmatch(code)
			list = append(list, Index{Schema: m[3], Name: m[1], On: m[2], Then: strings.TrimSpace(m[4])})
		}
	}
	return list
}
