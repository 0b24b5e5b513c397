package gitrepo

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
)

// Role is a user's role in a repository's channel.
type Role string

// The roles that rules can require. A bot counts as a member, and a guest can only read.
const (
	Member Role = "member"
	Admin  Role = "admin"
	Owner  Role = "owner"
)

var ranks = map[Role]int{Member: 1, "bot": 1, Admin: 2, Owner: 3}

// AtLeast reports whether r has the permissions of other.
func (r Role) AtLeast(other Role) bool { return ranks[r] >= ranks[other] }

func higher(a, b Role) Role {
	if a.AtLeast(b) {
		return a
	}
	return b
}

// Rule restricts updates to the refs that match Pattern. It applies to every role.
type Rule struct {
	// Pattern is a ref name in which "*" matches one segment and a final "**" matches one or more.
	Pattern     string `json:"pattern"`
	MinRole     Role   `json:"min_role,omitempty"`
	NoForcePush bool   `json:"no_force_push,omitempty"`
	NoDelete    bool   `json:"no_delete,omitempty"`
	// RequirePatch rejects every push.
	RequirePatch bool `json:"require_patch,omitempty"`
}

var refPattern = regexp.MustCompile(`^refs/(([\w.-]+|\*)/)*([\w.-]+|\*\*?)$`)

func parseRule(values []string) (Rule, error) {
	if len(values) < 2 {
		return Rule{}, errors.New("need a ref pattern and at least one restriction")
	}
	rule := Rule{Pattern: values[0]}
	if len(rule.Pattern) > MaxRefLength || !refPattern.MatchString(rule.Pattern) {
		return rule, errcode.BranchInvalid.Errorf(
			"the pattern must look like refs/heads/main, refs/tags/* or refs/heads/release/**")
	}
	for _, value := range values[1:] {
		switch value {
		case "push:member", "push:admin", "push:owner":
			rule.MinRole = higher(rule.MinRole, Role(strings.TrimPrefix(value, "push:")))
		case "no-force-push":
			rule.NoForcePush = true
		case "no-delete":
			rule.NoDelete = true
		case "require-patch":
			rule.RequirePatch = true
		default:
			return rule, fmt.Errorf("unknown restriction %.40q; use push:member, push:admin, push:owner, "+
				"no-force-push, no-delete or require-patch", value)
		}
	}
	return rule, nil
}

func (r Rule) matches(ref string) bool {
	pattern := strings.Split(r.Pattern, "/")
	segments := strings.Split(ref, "/")
	for i, p := range pattern {
		switch {
		case i == len(segments):
			return false
		case p == "**":
			return true
		case p != "*" && p != segments[i]:
			return false
		}
	}
	return len(pattern) == len(segments)
}

// Rules are a repository's protection rules.
type Rules []Rule

// Of returns one rule with the restrictions of all that have exactly the given pattern.
func (rules Rules) Of(pattern string) Rule {
	all := Rule{Pattern: pattern}
	for _, r := range rules {
		if r.Pattern == pattern {
			all.MinRole = higher(all.MinRole, r.MinRole)
			all.NoForcePush = all.NoForcePush || r.NoForcePush
			all.NoDelete = all.NoDelete || r.NoDelete
			all.RequirePatch = all.RequirePatch || r.RequirePatch
		}
	}
	return all
}

// Weakens reports whether replacing old with rules may permit an update that old rejects. It compares the rules of
// each pattern, so replacing a pattern with a wider one counts too.
func (rules Rules) Weakens(old Rules) bool {
	return slices.ContainsFunc(old, func(was Rule) bool {
		now := rules.Of(was.Pattern)
		return !now.MinRole.AtLeast(was.MinRole) || was.NoForcePush && !now.NoForcePush ||
			was.NoDelete && !now.NoDelete || was.RequirePatch && !now.RequirePatch
	})
}

// Check returns an error if role may not make the update. By default, members may create branches
// and tags and fast-forward branches, and anything else requires an admin. Rules only add
// restrictions.
func (rules Rules) Check(role Role, u Update) error {
	required := Admin
	isBranch := strings.HasPrefix(u.Ref, BranchPrefix)
	isNewTag := strings.HasPrefix(u.Ref, TagPrefix) && u.Old == ""
	if u.New != "" && !u.Forced && (isBranch || isNewTag) {
		required = Member
	}
	for _, rule := range rules {
		switch {
		case !rule.matches(u.Ref):
			continue
		case rule.RequirePatch:
			return fmt.Errorf("%s: direct push denied: require-patch is set, submit a NIP-34 patch", u.Ref)
		case rule.MinRole != "" && ranks[rule.MinRole] == 0: // a later release may have stored the rule
			return fmt.Errorf("%s: update denied: requires the unknown role %.40q", u.Ref, rule.MinRole)
		case rule.NoForcePush && u.Forced:
			return fmt.Errorf("%s: non-fast-forward update denied: no-force-push is set", u.Ref)
		case rule.NoDelete && u.New == "":
			return fmt.Errorf("%s: ref deletion denied: no-delete is set", u.Ref)
		}
		required = higher(required, rule.MinRole)
	}
	if !role.AtLeast(required) {
		return fmt.Errorf("%s: update denied: requires %s role (you have %s)", u.Ref, required, role)
	}
	return nil
}
