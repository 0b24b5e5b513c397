package e2e_test

import (
	"net/http"
	"testing"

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
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateGroup), nostrtest.Channel(h))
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
