package policy

import (
	"crypto/sha256"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/access"
)

// Role is a member's role in a community. Non-members have the empty role.
type Role = access.Role

// Community roles.
const (
	RoleOwner  = access.RoleOwner
	RoleAdmin  = access.RoleAdmin
	RoleMember = access.RoleMember
	RoleGuest  = access.RoleGuest
)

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
