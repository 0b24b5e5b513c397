package e2e_test

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// The subtests run in order and build on each other.
func TestGit(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c, tag := e2e.New(t, e2e.Replicas("media", 2)), nostrtest.Tag
	host := c.CreateCommunity(t, strings.TrimPrefix(c.Gateway(0), "ws://"), "alice")
	alice := e2e.DialHost(t, c.Gateway(0), host, "alice")
	dev := nostrtest.Channel("dev")
	mustCommand(t, alice, nostr.KindCreateChannel, dev, tag("name", "dev"), tag("private"))
	for _, name := range []string{"bob", "carol", "guest", "outsider"} {
		c.PutMember(t, host, name)
	}
	outsider := e2e.DialHost(t, c.Gateway(0), host, "outsider")
	for name, role := range map[string]string{"bob": "member", "carol": "member", "guest": "guest"} {
		mustCommand(t, alice, nostr.KindPutUser, dev, pTag(name), tag("role", role))
	}
	announcement := []nostrtest.Option{
		nostrtest.Kind(nostr.KindGitRepository), tag("d", "site"), tag("buzz-channel", "dev"),
		tag("buzz-protect", "refs/heads/main", "no-force-push"),
	}
	announced := alice.MustPublish(announcement...)
	path := gitrepo.Path(announced.PubKey, "site")
	as := func(name string, tags ...nostr.Tag) string {
		return gittest.SignedURL(t, "http://"+host+path, name, tags...)
	}

	t.Run("push", func(t *testing.T) {
		local, states := gittest.Init(t), nostr.Filter{Kinds: []nostr.Kind{nostr.KindGitState}}
		tip := local.Commit("main", "", 2)
		local.Git("push", as("bob"), "main", "main:topic")
		alice.QueryUntil(func(events []*nostr.Event) bool {
			return len(events) == 1 && events[0].Tags.Count("refs/heads/main") == 1
		}, states)
		require.Contains(t, alice.Query(states)[0].Tags, nostr.Tag{"refs/heads/main", tip})
		require.Empty(t, outsider.Query(states))
		messages := nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}}
		notices := alice.Query(messages) // committed with the state
		require.Len(t, notices, 1)
		require.Contains(t, notices[0].Content, "created branch `main`, created branch `topic` in `site`.")
		require.Empty(t, outsider.Query(messages))
		jobtest.Eventually(t, func() bool {
			_, entries := e2e.Get(t, c.Gateway(0), host, "alice", "/audit/entries")
			return strings.Contains(entries, "repository.pushed") && !strings.Contains(entries, tip) // dev is private
		}, time.Minute, 300*time.Millisecond)

		local.Fails("no-force-push is set", "push", as("alice"), "+main~1:main")
		local.Fails("requires admin role", "push", as("bob"), "+main~1:topic")
		local.Git("push", as("alice"), "+main~1:topic")
		local.Fails("read-only", "push", as("guest"), "main:topic")
		require.Equal(t, tip, gittest.Clone(t, as("guest")).Git("rev-parse", "HEAD"))
	})

	t.Run("Nostr scheme", func(t *testing.T) {
		get := func(name, signed, target string, age time.Duration) (int, string) {
			token := nostrtest.Event(t, name, nostrtest.Kind(nostr.KindHTTPAuth), tag("u", "http://"+host+signed),
				tag("method", "GET"), nostrtest.CreatedAt(time.Now().Add(-age).Unix()))
			header := http.Header{"Authorization": {"Nostr " + base64.StdEncoding.EncodeToString(nostrtest.Raw(token))}}
			return e2e.HTTP(t, http.MethodGet, c.Gateway(0), host, target+"/info/refs?service=git-upload-pack", header, "")
		}
		status, _ := get("bob", path+".git", path+".git", 5*time.Minute)
		require.Equal(t, http.StatusOK, status)
		status, _ = get("bob", path, path, 11*time.Minute)
		require.Equal(t, http.StatusUnauthorized, status)
		status, _ = get("bob", path+"2", path, 0)
		require.Equal(t, http.StatusUnauthorized, status)
		for _, hiddenOrMissing := range []string{path, path + "2"} {
			status, body := get("outsider", hiddenOrMissing, hiddenOrMissing, 0)
			require.Equal(t, http.StatusNotFound, status)
			require.Equal(t, "repository not found", strings.TrimSpace(body))
		}
	})

	t.Run("API tokens", func(t *testing.T) {
		mustCommand(t, alice, nostr.KindCreateChannel, nostrtest.Channel("other"), tag("name", "other"))
		with := func(scope, channel string) string {
			_, body := e2e.Post(t, c.Gateway(0), host, "alice", "/api/tokens",
				`{"name":"ci","scopes":["`+scope+`"],"channels":["`+channel+`"]}`)
			var created struct{ Token string }
			require.NoError(t, json.Unmarshal([]byte(body), &created))
			require.NotEmpty(t, created.Token, body)
			return "http://ci:" + created.Token + "@" + host + path
		}
		reader, writer := with("repos:read", "dev"), with("repos:write", "dev")
		local := gittest.Clone(t, reader)
		local.Fails("repos:write", "push", reader, "main:ci")
		local.Git("push", writer, "main:ci")
		local.Fails("repos:read", "fetch", writer)
		local.Fails("not found", "fetch", with("repos:read", "other"))
		token, rest, _ := strings.Cut(strings.TrimPrefix(reader, "http://ci:"), "@")
		local.Git("fetch", "http://"+token+":x-oauth-basic@"+rest)
		local.Git("fetch", "http://"+token+":@"+rest)
	})

	t.Run("revocation", func(t *testing.T) {
		local, bot := gittest.Clone(t, as("bob")), as("bot", e2e.Attestation(t, "carol", "bot", ""))
		mustCommand(t, alice, nostr.KindRemoveUser, dev, pTag("bob"))
		local.Fails("not found", "fetch")

		local.Fails("not a relay member", "fetch", as("bot"))
		local.Fails("not found", "fetch", bot)
		mustCommand(t, alice, nostr.KindPutUser, dev, pTag("bot"), tag("role", "bot"))
		local.Git("push", bot, "main:bot")
		mustCommand(t, alice, nostr.KindBan, pTag("carol"))
		local.Fails("banned", "fetch", bot)
	})

	t.Run("adoption", func(t *testing.T) {
		mustCommand(t, alice, nostr.KindPutUser, dev, pTag("outsider"))
		tags := []nostrtest.Option{nostrtest.Kind(nostr.KindGitRepository), tag("d", "lib"), tag("buzz-channel", "dev")}
		remote := func(owner string) string {
			return gittest.SignedURL(t, "http://"+host+gitrepo.Path(nostrtest.PubKey(owner), "lib"), "alice")
		}
		created, local := outsider.MustPublish(tags...), gittest.Init(t)
		mustCommand(t, alice, nostr.KindRemoveUser, dev, pTag("outsider"))
		requireRejection(t, outsider, "was not found", tags[0], tags[1], nostrtest.CreatedAt(created.CreatedAt+1))
		local.Commit("main", "", 1)
		local.Git("push", remote("outsider"), "main")
		local.Fails("not found", "fetch", remote("alice"))
		alice.MustPublish(append(tags, tag("adopt"))...)
		for _, owner := range []string{"outsider", "alice"} {
			require.Equal(t, local.Refs(), gittest.Clone(t, remote(owner)).Refs())
		}
	})

	t.Run("deletion", func(t *testing.T) {
		local := gittest.Clone(t, as("alice"))
		mustCommand(t, alice, nostr.KindDeletion, tag("e", announced.ID.String()))
		local.Fails("not found", "fetch")
		const refusal = `restricted: a deleted repository has this name; choose another, or run "apiary git restore"`
		requireRejection(t, alice, refusal, append(announcement, nostrtest.CreatedAt(announced.CreatedAt+1))...)
		local.Fails("not found", "fetch")
		status, body := e2e.Post(t, c.Gateway(0), host, "alice", "/api/deleted-repositories/site/restore", "")
		require.Equal(t, http.StatusOK, status, body)
		local.Fails("no-force-push is set", "push", as("alice"), "+main~1:main")
		require.Equal(t, local.Refs(), gittest.Clone(t, as("alice")).Refs())

		mustCommand(t, alice, nostr.KindEditMetadata, dev, tag("archived", "true"))
		local.Fails("archived", "push", as("alice"), "main:late")
		mustCommand(t, alice, nostr.KindEditMetadata, dev, tag("archived", "false"))
		mustCommand(t, alice, nostr.KindDeleteChannel, dev)
		c.EraseChannel(t, host, "dev")
		mustCommand(t, outsider, nostr.KindCreateChannel, dev, tag("name", "takeover"))
		local.Fails("not found", "fetch", as("outsider"))
	})
}
