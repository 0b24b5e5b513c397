package e2e_test

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// Each case publishes an event and then withdraws it. A resume from before the event must skip it,
// as a query does.
func TestResume_SkipsWithdrawnEvents(t *testing.T) {
	t.Parallel()
	c := e2e.AllInOne(t)
	const article nostr.Kind = 30_999
	in := nostrtest.Channel("news")
	chat := nostrtest.Kind(nostr.KindChat)
	admin := e2e.Dial(t, c.Gateway(0), "admin")
	status, response := e2e.OperatorRequest(t, c.Gateway(0), http.MethodPost, "/operator/communities",
		`{"host":"localhost","initial_owner_pubkey":"`+nostrtest.PubKey("admin").String()+`"}`)
	require.Equal(t, http.StatusOK, status, response)
	mustCommand(t, admin, nostr.KindCreateChannel, in, nostrtest.Tag("name", "News"))
	f := inChannel("news")
	f.Kinds = []nostr.Kind{nostr.KindChat, article}
	cursor, _ := resume(t, c.Gateway(0), "reader", "", f).disconnectAfter(0)

	withdrawn := map[string]nostr.ID{}
	for name, withdraw := range map[string]func(author *e2e.Client) *nostr.Event{
		"deleted by its author": func(author *e2e.Client) *nostr.Event {
			event := author.MustPublish(chat, in)
			mustCommand(t, author, nostr.KindDeletion, eTag(event))
			return event
		},
		"deleted by a channel admin": func(author *e2e.Client) *nostr.Event {
			event := author.MustPublish(chat, in)
			mustCommand(t, admin, nostr.KindDeleteEvent, in, eTag(event))
			return event
		},
		"banned": func(author *e2e.Client) *nostr.Event {
			event := author.MustPublish(chat, in)
			status, response := e2e.Manage(t, c.Gateway(0), "localhost", "admin", "banevent", `["`+event.ID.String()+`"]`)
			require.Equal(t, http.StatusOK, status, response)
			return event
		},
		"replaced": func(author *e2e.Client) *nostr.Event {
			event := author.MustPublish(nostrtest.Kind(article), in, aged(time.Minute))
			author.MustPublish(nostrtest.Kind(article), in)
			return event
		},
		"expired": func(author *e2e.Client) *nostr.Event {
			event := author.MustPublish(chat, in, nostrtest.Tag("expiration", strconv.FormatInt(time.Now().Unix()+3, 10)))
			author.QueryUntil(func(found []*nostr.Event) bool { return len(found) == 0 }, withIDs(event))
			return event
		},
		"vanished": func(author *e2e.Client) *nostr.Event {
			event := author.MustPublish(chat, in)
			mustCommand(t, author, nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS"))
			return event
		},
	} {
		withdrawn[name] = withdraw(e2e.Dial(t, c.Gateway(0), name)).ID
	}
	kept := admin.MustPublish(chat, in)

	_, replayed := resume(t, c.Gateway(0), "reader", cursor, f).until(wire.LabelCursor)
	require.Contains(t, replayed, kept.ID)
	for name, id := range withdrawn {
		t.Run(name, func(t *testing.T) { require.NotContains(t, replayed, id) })
	}
}
