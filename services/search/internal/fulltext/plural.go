package fulltext

import (
	"regexp"
	"slices"
	"strings"
)

// maxSingularAlternatives limits the work that plurals add to a query. It covers any two plurals.
const maxSingularAlternatives = 8

var (
	// plural excludes short words and endings such as those of "class", "status" and "analysis".
	plural   = regexp.MustCompile(`^[a-z]{2,}[^isu]s$`)
	sibilant = regexp.MustCompile(`(s|x|ch|sh)es$`)
)

// singularsOf returns the words of which word may be the English plural. "caches" gives "cache" and "cach",
// because a wrong guess rarely matches anything. A stemmer would need the language of every message.
func singularsOf(word string) []string {
	if !plural.MatchString(word) || word == "news" || slices.Contains(stopWords, word) {
		return nil
	}
	forms := []string{strings.TrimSuffix(word, "s")}
	if stem, ok := strings.CutSuffix(word, "ies"); ok {
		forms = append(forms, stem+"y")
	} else if sibilant.MatchString(word) {
		forms = append(forms, strings.TrimSuffix(word, "es"))
	}
	return forms
}

// withSingulars adds alternatives in which singulars replace the required plurals, so "bugs" finds "bug".
func withSingulars(alternatives []Alternative) []Alternative {
	limit := len(alternatives) + maxSingularAlternatives
	for next := 0; next < len(alternatives) && len(alternatives) < limit; next++ {
		a := alternatives[next]
		for i, p := range a.Required {
			a.Required[i].singulars = nil // so that no later copy repeats a combination
			for _, form := range p.singulars {
				required := slices.Clone(a.Required)
				required[i] = newPhrase(form, false)
				alternatives = append(alternatives, Alternative{required, a.Excluded})
			}
		}
	}
	return alternatives[:min(len(alternatives), limit)]
}
