package main

import (
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
)

// wildcard matches any number of lines.
const wildcard = "..."

// bindings maps placeholder names to their captured values.
type bindings map[string]string

var placeholder = regexp.MustCompile(`<([a-z][a-z0-9-]*)(?::(\d+))?>`)

// matchLine reports whether got matches want. On a match, it binds any new placeholders.
func (b bindings) matchLine(want, got string) bool {
	var pattern strings.Builder
	var found []string
	rest := want
	pattern.WriteString("^")
	for {
		at := placeholder.FindStringSubmatchIndex(rest)
		if at == nil {
			break
		}
		name := rest[at[2]:at[3]]
		length := -1
		if at[4] >= 0 {
			length, _ = strconv.Atoi(rest[at[4]:at[5]]) // digits
		}
		pattern.WriteString(regexp.QuoteMeta(rest[:at[0]]))
		rest = rest[at[1]:]
		known, isKnown := b[name]
		switch {
		case name == "time":
			pattern.WriteString(`(?:\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d`)
		case isKnown && length >= 0:
			pattern.WriteString(regexp.QuoteMeta(known[:min(length, len(known))]))
		case isKnown:
			pattern.WriteString(regexp.QuoteMeta(known))
		case length >= 0:
			return false // a prefix requires a bound placeholder
		default:
			pattern.WriteString(`(\S+)`)
			found = append(found, name)
		}
	}
	pattern.WriteString(regexp.QuoteMeta(rest) + "$")
	values := regexp.MustCompile(pattern.String()).FindStringSubmatch(got)
	if values == nil {
		return false
	}
	// A new placeholder that repeats within the line must have a single value.
	fresh := bindings{}
	for i, name := range found {
		if earlier, twice := fresh[name]; twice && earlier != values[i+1] {
			return false
		}
		fresh[name] = values[i+1]
	}
	maps.Copy(b, fresh)
	return true
}

// matchLines returns an error unless got matches want.
func (b bindings) matchLines(want, got []string) error {
	at := 0
	for i := range want {
		if want[i] != wildcard {
			if at >= len(got) || !b.matchLine(want[i], got[at]) {
				return mismatch(want, got)
			}
			at++
			continue
		}
		if i == len(want)-1 {
			return nil
		}
		for at < len(got) && !b.matchLine(want[i+1], got[at]) {
			at++
		}
	}
	if at < len(got) {
		return mismatch(want, got)
	}
	return nil
}

func mismatch(want, got []string) error {
	return fmt.Errorf("want:\n%s\ngot:\n%s", indented(want), indented(got))
}

func indented(lines []string) string {
	if len(lines) == 0 {
		return "    (nothing)"
	}
	return "    " + strings.Join(lines, "\n    ")
}
