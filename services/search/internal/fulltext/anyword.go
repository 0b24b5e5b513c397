package fulltext

import (
	"slices"
	"strings"
)

// stopWords would match most English messages, and push the relevant ones out of the ranking window.
var stopWords = strings.Fields(`a about an and are as at be but by can did do does for from has have how i if in
is it me my of on our so that the their there they this to was we were what when where which who why will with you`)

// AnyWord rewrites a query to match any of its words and phrases. Operators still apply. It returns false
// if the query has fewer than two terms, or uses OR or an exclusion.
func AnyWord(query string) (string, bool) {
	var operators, terms []string
	for _, c := range clause.FindAllString(query, -1) {
		switch {
		case new(Query).parseOperator(c):
			operators = append(operators, c)
		case strings.ContainsAny(c, quotes):
			terms = append(terms, c)
		default:
			terms = append(terms, strings.Fields(c)...)
		}
	}
	isExplicit := func(term string) bool { return isExclusion(term) || strings.EqualFold(term, "or") }
	if len(terms) < 2 || slices.ContainsFunc(terms, isExplicit) {
		return "", false
	}
	terms = slices.DeleteFunc(terms, func(term string) bool {
		return len(tokenize(term)) == 0 || slices.Contains(stopWords, strings.ToLower(strings.TrimRight(term, "?,.")))
	})
	for i := range terms {
		terms[i] = strings.TrimRight(terms[i], ":：") // or it could make an operator of the OR that follows
	}
	return strings.Join(append(operators, strings.Join(terms, " OR ")), " "), len(terms) > 0
}
