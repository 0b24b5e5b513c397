// Package drift finds the parts of Buzz's protocol in a checkout of its relay, and says what Apiary does with each.
package drift

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
)

// Category is a type of item.
type Category string

// The categories.
const (
	// Kind is an event kind, by its number.
	Kind Category = "kind"
	// Info is a field of the NIP-11 document, such as "limitation.max_limit", or an entry of its
	// supported_extensions.
	Info Category = "nip11"
	// Filter is a field of a filter.
	Filter Category = "filter"
	// Spec is a specification, as NAME@HASH. A changed text is therefore a new item.
	Spec Category = "spec"
)

// Status is what Apiary does with an item.
type Status string

// The statuses.
const (
	// Implemented items have their effect, except for the differences in compatibility.md.
	Implemented Status = "implemented"
	// Refused items get an error, and are not advertised.
	Refused Status = "refused"
	// Harmless items need nothing from a relay, or only describe Buzz's.
	Harmless Status = "harmless"
)

// Item is one part of Buzz's protocol.
type Item struct {
	Category Category
	Name     string
}

//go:embed table.txt
var table string

// Table returns the status of each classified item.
func Table() (map[Item]Status, error) { return parseTable(table) }

func parseTable(text string) (map[Item]Status, error) {
	statuses := map[Item]Status{}
	for i, line := range strings.Split(text, "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if len(fields) < 3 || !slices.Contains([]Category{Kind, Info, Filter, Spec}, Category(fields[0])) ||
			!slices.Contains([]Status{Implemented, Refused, Harmless}, Status(fields[1])) {
			return nil, fmt.Errorf("table.txt:%d: want a category, a status and names", i+1)
		}
		for _, name := range fields[2:] {
			item := Item{Category(fields[0]), name}
			if statuses[item] != "" {
				return nil, fmt.Errorf("table.txt:%d: %s %s is listed twice", i+1, item.Category, name)
			}
			statuses[item] = Status(fields[1])
		}
	}
	return statuses, nil
}
