package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// developmentVariable matches the variables of the test suites and build scripts.
var developmentVariable = regexp.MustCompile(`^APIARY_(TEST|TOOL)_`)

// serviceLink matches the variables that Kubernetes defines for a Service, and captures its name.
var serviceLink = regexp.MustCompile(`^(\w+?)_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT(_\d+_\w+)?)$`)

// unknownVariables returns a warning for each APIARY_ variable that no program reads. It never
// includes a value, which may be a secret.
func (l *Loaded) unknownVariables() (warnings []string) {
	r := l.resolver
	known := slices.Clone(l.others)
	for f, names := range r.envs {
		for _, name := range names {
			known = append(known, name)
			if isSecret(f) {
				known = append(known, name+fileSuffix)
			}
		}
	}
	slices.Sort(known) // so that ties resolve in the same way each time
	for _, name := range slices.Sorted(maps.Keys(r.environ)) {
		if !strings.HasPrefix(name, envPrefix) || slices.Contains(known, name) || developmentVariable.MatchString(name) {
			continue
		}
		if link := serviceLink.FindStringSubmatch(name); link != nil && r.environ[link[1]+"_SERVICE_HOST"] != "" {
			continue
		}
		warnings = append(warnings,
			fmt.Sprintf("unknown variable %s is ignored; the nearest name is %s", name, nearest(name, known)))
	}
	return warnings
}

// nearest returns the known variable with the smallest edit distance to name. Omitting the section, as
// in APIARY_TRUSTED_PROXIES, counts as one edit. known must not be empty.
func nearest(name string, known []string) string {
	suffix := "_" + strings.TrimPrefix(name, envPrefix)
	cost := func(candidate string) int {
		if strings.HasSuffix(candidate, suffix) {
			return 1
		}
		return editDistance(name, candidate)
	}
	return slices.MinFunc(known, func(a, b string) int { return cost(a) - cost(b) })
}

// editDistance returns the Levenshtein distance between the bytes of a and b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			substitution := diagonal
			if a[i] != b[j] {
				substitution++
			}
			diagonal = row[j+1]
			row[j+1] = min(substitution, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
