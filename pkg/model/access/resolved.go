package access

import "strings"

// Resolved is what [ReaderCTE] has found out about an admitted reader. Its Keys are those that have access. It is
// valid only in the snapshot that read it.
type Resolved struct {
	Reader
	IsModerator, HasVanished bool
}

// ForResolved rewrites a statement that uses [VisibleInChannel] or its parts, so that it takes a [Resolved] as
// arguments and needs no [ReaderCTE]. Postgres sets up every node of a plan for each execution, which for ReaderCTE
// costs more than running it. Postgres rejects the result if the statement uses another fragment about a reader.
func ForResolved(sql string) string {
	return strings.NewReplacer(
		readerKeys, `@keys::bytea[]`,
		readerModerator, `@is_moderator::boolean`,
		anyoneVanished, `@has_vanished::boolean`,
	).Replace(sql)
}
