package automation_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// gitRole returns the role by which the media service checks a user's pushes.
func (f *reposFixture) gitRole(name string) (role string) {
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(),
		`SELECT role FROM media.repository_members WHERE pubkey = $1`, storetest.Key(name)).Scan(&role))
	return role
}

func TestOwner_DemotedInTheChannelOnlyReads(t *testing.T) {
	f := newTeam(t)
	require.Equal(t, "owner", f.gitRole("bob"))
	f.manage(nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "guest"))
	require.Equal(t, "guest", f.gitRole("bob"))
}

func TestOwner_DemotedInTheCommunityCannotRewriteOrDelete(t *testing.T) {
	f := newTeam(t)
	f.manage(nostr.KindPutUser, storetest.P("bob"), nostrtest.Tag("role", "admin"))
	f.PutMember(f.Community, "bob", policy.RoleGuest)
	require.Equal(t, "member", f.gitRole("bob"))

	address := fmt.Sprintf("%d:%s:site", nostr.KindGitRepository, nostrtest.PubKey("bob"))
	require.False(t, f.Submit(f.Command(f.Community, "bob", nostr.KindDeletion, nostrtest.Tag("a", address))).Accepted())
	f.MustAccept(f.announcement("alice", "site", "alice", nostrtest.Tag("adopt")))
}
