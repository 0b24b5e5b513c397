// Package declaration reads the file in which an operator declares communities. It has the form of the
// chart's communities value, except that signIn.clientSecretFile replaces the reference to a Secret.
package declaration

import (
	jsonv1 "encoding/json"
	"encoding/json/v2"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/text/charset"
	"github.com/apiary-relay/apiary/pkg/text/yamldoc"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// maxFileMiB limits a declaration, and each client secret.
const maxFileMiB = 4

type file struct {
	Communities *[]community `yaml:"communities"`
}

type community struct {
	Host        string      `yaml:"host"`
	Aliases     []string    `yaml:"aliases"`
	Name        *string     `yaml:"name"`
	Description *string     `yaml:"description"`
	Access      *api.Access `yaml:"access"`
	Owner       string      `yaml:"owner"`
	SignIn      *signIn     `yaml:"signIn"`
	// Settings has the names of api.Settings.
	Settings yaml.Node `yaml:"settings"`
}

// settings returns c's settings, or nil if it has none.
func (c *community) settings() (settings *api.Settings, err error) {
	var values map[string]any
	if err := c.Settings.Decode(&values); err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(values, json.FormatNilMapAsNull(true))
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(encoded, &settings, json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(true),
		jsonv1.MatchCaseSensitiveDelimiter(true))
	problem, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return settings, err
	}
	path := slices.Collect(problem.JSONPointer.Tokens())
	name := strings.Join(path, ".")
	line := lineOf(&c.Settings, path)
	switch {
	case errors.Is(problem, json.ErrUnknownName):
		return nil, fmt.Errorf("line %d: unknown field %q", line, name)
	case problem.Err != nil:
		return nil, fmt.Errorf("line %d: %s is invalid: %w", line, name, problem.Err)
	}
	return nil, fmt.Errorf("line %d: %s has the wrong type; write numbers, true and false without quotes", line, name)
}

// lineOf returns the line of the key at path, or of its closest ancestor.
func lineOf(node *yaml.Node, path []string) int {
	line := node.Line
	for _, name := range path {
		for pair := range slices.Chunk(node.Content, 2) {
			if node.Kind == yaml.MappingNode && pair[0].Value == name {
				line = pair[0].Line
				node = pair[1]
				break
			}
		}
	}
	return line
}

type signIn struct {
	Issuer           string   `yaml:"issuer"`
	ConfirmIssuer    string   `yaml:"confirmIssuer"`
	ClientID         string   `yaml:"clientId"`
	ClientSecretFile string   `yaml:"clientSecretFile"`
	Scopes           []string `yaml:"scopes"`
	PromptConsent    bool     `yaml:"promptConsent"`
	GroupsClaim      string   `yaml:"groupsClaim"`
	ExternalIDClaim  string   `yaml:"externalIdClaim"`
	OwnerGroups      []string `yaml:"ownerGroups"`
	OwnerEmails      []string `yaml:"ownerEmails"`
	AdminGroups      []string `yaml:"adminGroups"`
	MemberGroups     []string `yaml:"memberGroups"`
	GuestGroups      []string `yaml:"guestGroups"`
	Domains          []string `yaml:"domains"`
	AdmitAll         bool     `yaml:"admitAll"`
	Required         bool     `yaml:"required"`
	ForbidEscrow     bool     `yaml:"forbidEscrow"`
}

// Load reads a YAML file, and the client secrets that it refers to. Their paths are relative to the file.
// The result's Source is the file's absolute path. The relay validates the values.
func Load(path string) (d api.Declaration, err error) {
	if d.Source, err = filepath.Abs(path); err != nil {
		return d, err
	}
	text, err := charset.ReadFile(path, maxFileMiB)
	if err != nil {
		return d, err
	}
	communities, err := parse(text)
	if err != nil {
		return d, fmt.Errorf("read %s: %w", path, err)
	}
	d.Communities = make([]api.DeclaredCommunity, len(communities))
	for i, c := range communities {
		d.Communities[i] = api.DeclaredCommunity{
			Host: c.Host, Aliases: c.Aliases, Name: c.Name, Description: c.Description, Access: c.Access, Owner: c.Owner,
		}
		if d.Communities[i].Settings, err = c.settings(); err != nil {
			return d, fmt.Errorf("read the settings of %s: %w", c.Host, err)
		}
		if c.SignIn == nil {
			continue
		}
		if d.Communities[i].SignIn, err = c.SignIn.provider(filepath.Dir(d.Source)); err != nil {
			return d, fmt.Errorf("read the client secret of %s: %w", c.Host, err)
		}
	}
	return d, nil
}

func parse(text string) ([]community, error) {
	var f file
	switch err := yamldoc.Decode(text, maxFileMiB<<20, &f); {
	case err != nil:
		return nil, err
	case f.Communities == nil: // a truncated file must not end the declaration
		return nil, errors.New(`it has no communities; to declare none, write "communities: []"`)
	}
	return *f.Communities, nil
}

func (s *signIn) provider(dir string) (*api.Provider, error) {
	path := s.ClientSecretFile
	if path == "" {
		return nil, errors.New("signIn.clientSecretFile is required")
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	secret, err := charset.ReadFile(path, maxFileMiB)
	return &api.Provider{
		Issuer: s.Issuer, ClientID: s.ClientID, ClientSecret: strings.TrimSpace(secret), Scopes: s.Scopes,
		PromptConsent: s.PromptConsent, GroupsClaim: s.GroupsClaim, ExternalIDClaim: s.ExternalIDClaim,
		OwnerGroups: s.OwnerGroups, OwnerEmails: s.OwnerEmails, AdminGroups: s.AdminGroups,
		MemberGroups: s.MemberGroups, GuestGroups: s.GuestGroups, Domains: s.Domains, AdmitAll: s.AdmitAll,
		Required: s.Required, ForbidEscrow: s.ForbidEscrow, ConfirmIssuer: s.ConfirmIssuer,
	}, err
}

// Report warns of each community that has left the declaration. It returns an error that lists the
// conflicts, if there are any.
func Report(env command.Env, applied api.AppliedDeclaration) error {
	var conflicts []string
	for _, c := range applied.Communities {
		if c.Status == api.StatusUndeclared {
			env.Notef("warning: %s is no longer declared, but is still in use; "+
				"to rename a community, keep its old host under aliases", c.Host)
		}
		if c.Conflict != "" {
			conflicts = append(conflicts, c.Host+": "+command.Printable(c.Conflict))
		}
	}
	if len(conflicts) == 0 {
		return nil
	}
	return fmt.Errorf("%s; the rest of the declaration is in effect", strings.Join(conflicts, "; "))
}
