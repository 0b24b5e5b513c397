package workflow

import (
	"errors"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

const (
	// MaxSecrets is the maximum number of secrets per workflow.
	MaxSecrets = 32
	// MaxSecretSize is the maximum size of a secret's value in bytes.
	MaxSecretSize = 8 << 10

	// secretPrefix starts the variable that the template {{secrets.NAME}} reads.
	secretPrefix = "secrets_"
)

var secretName = regexp.MustCompile(`^\w{1,64}$`)

// CheckSecretName returns an error unless name is a valid name for a secret.
func CheckSecretName(name string) error {
	if !secretName.MatchString(name) {
		return errors.New("a secret's name must be 1 to 64 letters, digits or underscores")
	}
	return nil
}

// Origin returns the scheme, host and port of an http or https URL, in lowercase and without a
// default port. Its error does not quote the URL, which may contain a secret.
func Origin(rawURL string) (string, error) {
	const maxHostBytes = 261 // a DNS name and a port
	u, err := url.Parse(rawURL)
	if err != nil || u.Host == "" || len(u.Host) > maxHostBytes || u.Scheme != "http" && u.Scheme != "https" {
		return "", errors.New("the origin must be an http or https URL, such as https://api.example.com")
	}
	defaultPort := ":443"
	if u.Scheme == "http" {
		defaultPort = ":80"
	}
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort), nil
}

// SetSecret defines {{secrets.NAME}}. Use such a scope only to render the step that needs it.
func (s Scope) SetSecret(name, value string) { s[secretPrefix+name] = value }

// Secrets returns the sorted names of the secrets that the step's request uses.
func (s *Step) Secrets() []string {
	if s.request == nil {
		return nil
	}
	return secretsIn(append(slices.Collect(maps.Values(s.request.headers)), s.request.url, s.request.body)...)
}

func secretsIn(templates ...template) []string {
	var names []string
	for _, s := range slices.Concat(templates...) {
		if name, ok := strings.CutPrefix(s.variable, secretPrefix); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
