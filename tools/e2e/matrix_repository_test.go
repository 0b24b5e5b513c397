package e2e_test

import (
	"crypto/rand"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// issueWord appears in the scene's issue, and nowhere else.
const issueWord = "gooseberry"

func (s *scene) aboutRepository() nostrtest.Option {
	return nostrtest.Tag("a", "30617:"+s.announcement.PubKey.String()+":site")
}

// repositoryRoute returns the path of an operation on the scene's repository.
func (s *scene) repositoryRoute(suffix string) string {
	return strings.Replace(s.repository, "/git/", "/api/repositories/", 1) + suffix
}

var repositoryRows = []row{
	{
		name: "list repositories", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			return mentions(s.query(`{"kinds":[30617],"#d":["site"]}`), s.announcement.ID.String())
		}),
	},
	{
		name: "list repositories over HTTP", covers: []string{"POST /query"}, needs: readData,
		scope: api.ScopeMessagesRead, limitable: true,
		try: func(h *holder) bool {
			return h.sees(h.announcement.ID.String(), http.MethodPost, "/query", `[{"kinds":[30617],"#d":["site"]}]`)
		},
	},
	{
		name: "count a repository's events", covers: []string{"COUNT"}, needs: readData,
		prepare: onSocket(func(s *socket) bool {
			frames := s.ask(wire.AppendCountReq(nil, "count", withIDs(s.announcement, s.gitIssue)), wire.LabelCount)
			return slices.ContainsFunc(frames, func(f wire.RelayFrame) bool { return f.Count > 0 })
		}),
	},
	{
		name: "search issues", covers: []string{"REQ"}, needs: readData,
		prepare: onSocket(func(s *socket) bool { return mentions(s.query(`{"search":"`+issueWord+`"}`), issueWord) }),
	},
	{
		name: "list dropped commits", covers: []string{"GET /api/repositories/{owner}/{repo}/dropped"},
		needs: writeData | manageChannel | roam, scope: api.ScopeReposWrite, limitable: true, notInTurn: true,
		try: func(h *holder) bool { return h.can(http.MethodGet, h.repositoryRoute("/dropped"), "") },
	},
	{
		name: "recover a commit", covers: []string{"POST /api/repositories/{owner}/{repo}/recover"},
		needs: writeData | manageChannel | roam, scope: api.ScopeReposWrite, limitable: true, notInTurn: true,
		try: func(h *holder) bool {
			return h.can(http.MethodPost, h.repositoryRoute("/recover"), `{"commit":"`+h.commit.id+`","branch":"main"}`)
		},
	},
	{
		name: "restore an own repository", covers: []string{"POST /api/deleted-repositories/{repo}/restore"},
		needs: writeData | contribute | roam,
		prepare: func(h *holder) func() bool {
			name := rand.Text()
			owner := h
			if h.target != h.host { // the repository is in the scene's community
				owner = h.sceneOwner()
			}
			raw := owner.sign(nostr.KindGitRepository, nostrtest.Tag("d", name), nostrtest.Tag("buzz-channel", sceneChannel))
			ev, err := wire.DecodeEvent([]byte(raw), wire.Limits{})
			require.NoError(h, err)
			if owner.can(http.MethodPost, "/events", raw) {
				owner.can(http.MethodPost, "/events", owner.sign(nostr.KindDeletion, eTag(ev)))
			}
			return func() bool { return h.can(http.MethodPost, "/api/deleted-repositories/"+name+"/restore", "") }
		},
	},
}

// NIP-34 clients subscribe without #h.
func TestRepository_IsDeliveredLiveOnlyToItsChannel(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c, tag := e2e.New(t), nostrtest.Tag
	alice := e2e.Dial(t, c.Gateway(0), "alice")
	mustCommand(t, alice, nostr.KindCreateChannel, nostrtest.Channel("vault"), tag("name", "vault"), tag("private"))
	mustCommand(t, alice, nostr.KindPutUser, nostrtest.Channel("vault"), pTag("bob"))
	filter := ofKinds(nostr.KindGitRepository, nostr.KindGitIssue, nostr.KindProject)
	member := e2e.Dial(t, c.Gateway(0), "bob").Subscribe(filter)
	outsider := e2e.Dial(t, c.Gateway(0), "eve").Subscribe(filter)

	keys := tag("a", "30617:"+nostrtest.PubKey("alice").String()+":keys")
	for _, ev := range []*nostr.Event{
		alice.MustPublish(nostrtest.Kind(nostr.KindGitRepository), tag("d", "keys"), tag("buzz-channel", "vault")),
		alice.MustPublish(nostrtest.Kind(nostr.KindGitIssue), keys),
		alice.MustPublish(nostrtest.Kind(nostr.KindProject), tag("d", "all"), keys),
	} {
		require.Equal(t, ev, member.Next())
	}
	public := alice.MustPublish(nostrtest.Kind(nostr.KindGitRepository), tag("d", "elsewhere"))
	require.Equal(t, public, member.Next())
	require.Equal(t, public, outsider.Next())
}
