package e2e_test

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func testBuzzFilters(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	name := user(t, "alice")
	alice := e2e.Dial(t, c.Gateway(0), name)
	h := channelID(t)
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h))
	bound := `"#buzz-channel":["` + h + `"]`
	live := e2e.Dial(t, c.Gateway(1), user(t, "bob")).Subscribe(nostr.Filter{
		Tags: []nostr.TagCondition{{Name: nostr.BuzzChannelCode, Values: []string{h}}},
	})
	announce := func(kind nostr.Kind, d string, tag ...string) *nostr.Event {
		return alice.MustPublish(nostrtest.Kind(kind), nostrtest.Tag("d", d), nostrtest.Tag(tag...))
	}
	announce(nostr.KindProject, "elsewhere", "buzz-channel", "other")
	announce(nostr.KindProject, "lookalike", "$", h)
	project := announce(nostr.KindProject, "site", "buzz-channel", h)
	repository := announce(nostr.KindGitRepository, "bound-site", "buzz-channel", h)
	require.Equal(t, project, live.Next())
	require.Equal(t, repository, live.Next())

	query := func(filter string) []*nostr.Event {
		return queryHTTP(t, c.Gateway(1), "localhost", name, "[{"+filter+"}]")
	}
	require.Equal(t, []*nostr.Event{project}, query(`"kinds":[30621],`+bound))
	require.Equal(t, []*nostr.Event{repository}, query(`"kinds":[30617],"consistency":"strong",`+bound))
	require.Empty(t, query(`"#d":["elsewhere"],`+bound))
	require.Len(t, query(`"kinds":[39002],"#d":["`+h+`"],"limit":1,"consistency":"strong"`), 1)

	status, body := e2e.Post(t, c.Gateway(1), "localhost", name, "/query", `[{"#project":["site"]}]`)
	require.Equal(t, http.StatusBadRequest, status)
	require.Contains(t, body, "#project")
}

// testLaterBuzzRequests sends what Buzz's later clients send without checking that the relay supports it.
func testLaterBuzzRequests(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	name := user(t, "alice")
	alice := e2e.Dial(t, c.Gateway(0), name)
	h := channelID(t)
	in := nostrtest.Channel(h)
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), in, nostrtest.Tag("client-id", "1"))
	message := alice.MustPublish(nostrtest.Kind(nostr.KindChat), in, nostrtest.Content("release notes"))
	c.Settle(t, "localhost")
	search := func(text string) []*nostr.Event {
		return queryHTTP(t, c.Gateway(1), "localhost", name,
			`[{"#h":["`+h+`"],"search_mode":"fulltext","search":`+strconv.Quote(text)+`}]`)
	}
	require.Equal(t, []*nostr.Event{message}, search(`"release notes" -draft`))
	require.Empty(t, search("rele"))

	edit := func(tag ...string) e2e.Verdict {
		return alice.Publish(alice.Sign(nostrtest.Kind(nostr.KindEditMetadata), in, nostrtest.Tag("name", h),
			nostrtest.Tag(tag...)))
	}
	require.Regexp(t, "^invalid: ", edit("unlisted", "true").Message)
	require.Empty(t, edit("join_role", "member").Message)
	require.Empty(t, edit("d", h).Message)
}

func testSearchFindsCanvasesAndDiffs(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	name := user(t, "alice")
	alice := e2e.Dial(t, c.Gateway(0), name)
	h := channelID(t)
	in := nostrtest.Channel(h)
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), in, nostrtest.Tag("private"))
	save := func(text string, at int64) *nostr.Event {
		return alice.MustPublish(nostrtest.Kind(nostr.KindCanvas), in, nostrtest.Content(text), nostrtest.CreatedAt(at))
	}
	first := save("runbook draft", time.Now().Unix())
	second := save("runbook final", first.CreatedAt+1)
	diff := alice.MustPublish(nostrtest.Kind(nostr.KindMessageDiff), in, nostrtest.Content("+retries = 3"),
		nostrtest.Tag("repo", "https://example.com/app"), nostrtest.Tag("commit", "abcdef1"),
		nostrtest.Tag("description", "Survive outages"))
	c.Settle(t, "localhost")
	search := func(reader, text string) []*nostr.Event {
		return queryHTTP(t, c.Gateway(1), "localhost", reader, `[{"#h":["`+h+`"],"search":"`+text+`"}]`)
	}
	require.Equal(t, []*nostr.Event{diff}, search(name, "retries outages"))
	require.Equal(t, []*nostr.Event{second}, search(name, "runbook"))
	require.Empty(t, search(name, "draft"))
	require.Empty(t, search(user(t, "bob"), "runbook"))

	alice.MustPublish(nostrtest.Kind(nostr.KindDeletion), in, nostrtest.Tag("e", second.ID.String()))
	require.Equal(t, []*nostr.Event{first}, search(name, "runbook"))
}
