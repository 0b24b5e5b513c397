// Package gitrepo defines hosted Git repositories: their announcements (NIP-34), refs and branch
// protection rules. The tags and default permissions match Buzz.
package gitrepo

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// ProtectTag holds a protection rule: ["buzz-protect", pattern, restriction, ...].
const ProtectTag = "buzz-protect"

// AdoptTag marks an admin's announcement as taking over an existing repository: ["adopt"].
const AdoptTag = "adopt"

// DefaultBranchTag names the branch that clones check out, as in Buzz's clients: ["default-branch", name].
const DefaultBranchTag = "default-branch"

const maxRules = 50

var namePattern = regexp.MustCompile(`^[\w-][\w.-]{0,63}$`)

// ValidName reports whether name can identify a hosted repository.
func ValidName(name string) bool {
	return namePattern.MatchString(name) && !strings.Contains(name, "..") && !strings.HasSuffix(name, ".git")
}

// Path returns the path of a repository's clone URL.
func Path(owner nostr.PubKey, name string) string { return "/git/" + owner.String() + "/" + name }

// Announcement is a kind 30617 event that asks the relay to host a repository.
type Announcement struct {
	Name string
	// Channel is the h value of the channel whose members have access.
	Channel string
	Rules   Rules
	// DefaultBranch is a full ref name, or empty. It takes effect whenever that branch exists.
	DefaultBranch string
	// Adopt must be explicit, or reusing a name by accident could expose another channel's code.
	Adopt bool
}

// ParseAnnouncement validates ev. Its errors are safe to show to clients.
func ParseAnnouncement(ev *nostr.Event) (Announcement, error) {
	a := Announcement{Name: ev.DTag(), Rules: Rules{}, Adopt: ev.Tags.Count(AdoptTag) > 0}
	a.Channel, _ = ev.Tags.First(kind.RepositoryChannelTag)
	if branch, _ := ev.Tags.First(DefaultBranchTag); branch != "" {
		a.DefaultBranch = BranchPrefix + strings.TrimPrefix(branch, BranchPrefix)
	}
	switch {
	case !ValidName(a.Name):
		return a, errcode.RepositoryNameInvalid.Errorf(
			`a repository name has 1 to 64 letters, digits, dots, dashes or underscores, ` +
				`and must not start with a dot, contain ".." or end in ".git"`)
	case ev.Tags.Count(kind.RepositoryChannelTag) != 1 || !nostr.ValidChannelID(a.Channel):
		return a, errors.New("a hosted repository needs one " + kind.RepositoryChannelTag + " tag with a channel ID")
	case len(a.DefaultBranch) > MaxRefLength,
		strings.ContainsFunc(a.DefaultBranch, func(r rune) bool { return r <= ' ' }):
		return a, errcode.BranchInvalid.Errorf(DefaultBranchTag + " must be a branch name")
	case ev.Tags.Count(ProtectTag) > maxRules:
		return a, errcode.TooManyItems.Errorf("a repository can have at most %d protection rules", maxRules)
	}
	for tag := range ev.Tags.All(ProtectTag) {
		rule, err := parseRule(tag[1:])
		if err != nil {
			return a, fmt.Errorf("%s: %w", ProtectTag, err)
		}
		a.Rules = append(a.Rules, rule)
	}
	return a, nil
}
