package policy

import (
	"crypto/sha256"
	"time"
)

// Role is a member's role in a community. Non-members have the empty role.
type Role string

// Community roles.
const (
	RoleOwner  Role = "owner"
	RoleAdmin  Role = "admin"
	RoleMember Role = "member"
)

// Moderates reports whether the role may manage members and moderate the community.
func (r Role) Moderates() bool { return r == RoleOwner || r == RoleAdmin }

// A channel's or community's member list with up to MaxInlineMembers entries is signed in the
// transaction that changes it. A longer list is signed in the background, MemberListDelay after the
// first change, so a burst of changes produces one list.
const (
	MaxInlineMembers = 128
	MemberListDelay  = 3 * time.Second
)

// HashInviteCode returns the form in which channel and community invite codes are stored.
func HashInviteCode(code string) []byte {
	sum := sha256.Sum256([]byte(code))
	return sum[:]
}
