package stmt

import (
	"fmt"
	"path"
	"regexp"
	"runtime"
	"strings"
)

// firstKeyword matches the start of a statement. Its group omits any comments before the keyword.
var firstKeyword = regexp.MustCompile(`^(?:\s|--.*)*([\s(]*\w*)`)

// Named returns sql with a comment that holds name, for Postgres's views and log and for traces. Only a
// statement that is not declared needs the call. The name must not contain client input.
//
// The comment follows the first keyword, because pg_stat_statements drops a leading one since Postgres 18.
// Named removes leading comments, which could fill the 1,023 bytes that pg_stat_activity keeps.
func Named(name, sql string) string {
	start := firstKeyword.FindStringSubmatch(sql)
	return start[1] + " /* " + name + " */" + sql[len(start[0]):]
}

// NameOf returns the name that [Named] gave to sql, or else its first keyword.
func NameOf(sql string) string {
	start := firstKeyword.FindStringSubmatch(sql)
	comment, ok := strings.CutPrefix(sql[len(start[0]):], " /* ")
	if !ok {
		return strings.ToUpper(start[1])
	}
	name, _, _ := strings.Cut(comment, " */")
	return name
}

// nameAt returns the position of a package initializer's frame, relative to the repository. The directory
// comes from the package's path, because the file's path depends on how the program was built.
func nameAt(frame runtime.Frame) string {
	dir := strings.TrimPrefix(strings.TrimSuffix(frame.Function, ".init"), "github.com/apiary-relay/apiary/")
	return fmt.Sprintf("%s/%s:%d", dir, path.Base(frame.File), frame.Line)
}
