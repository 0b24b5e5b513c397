package e2e_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestBuzzKinds(t *testing.T) {
	t.Parallel()
	runHosted(t, map[string]func(*testing.T, hosting){
		"unsupported kinds get a definite refusal": testUnsupportedKinds,
		"members cannot sign for the relay":        testRelayOnlyKinds,
		"stored events keep Buzz's readers":        testStoredUnsupportedKinds,
	})
}

// post sends a request with a person's own key.
func (h hosting) post(name, path, body string) (int, string) {
	return e2e.Post(h.t, h.cluster.Gateway(0), h.host, name, path, body)
}

func testUnsupportedKinds(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "room", "public")
	unsupported := kind.List(func(r kind.Rules) bool { return r.Sender == kind.Unsupported })
	require.Subset(t, unsupported, []nostr.Kind{9050, 9060, 9062, 30181, 45010})
	for _, k := range append(unsupported, nostr.KindPushLease) {
		ev := alice.Sign(nostrtest.Kind(k), nostrtest.Channel("room"), nostrtest.Tag("d", "room"))
		message := fmt.Sprintf("invalid: kind %d is not supported", k)
		require.Equal(t, e2e.Verdict{Message: message}, alice.Publish(ev))
		status, body := h.post("alice", "/events", string(ev.AppendJSON(nil)))
		require.Equal(t, http.StatusBadRequest, status)
		require.JSONEq(t, `{"code":"unsupported","error":"`+message+`"}`, body)
	}
	alice.MustPublish(nostrtest.Kind(45999), nostrtest.Channel("room"))
}

func testRelayOnlyKinds(t *testing.T, h hosting) {
	t.Helper()
	alice := h.person("alice")
	h.channel(alice, "room", "public")
	for _, k := range []nostr.Kind{24260, 30361, 30382, 30623, 39008, 39009, 39010, 39012, 45011, 48104} {
		v := alice.Publish(alice.Sign(nostrtest.Kind(k), nostrtest.Channel("room"), nostrtest.Tag("d", "room")))
		require.False(t, v.OK, "kind %d", k)
		require.Regexp(t, "^(invalid|restricted): ", v.Message, "kind %d", k)
	}
}

// Releases up to 0.11.0 stored these kinds as public events, so their rows name no audience.
func testStoredUnsupportedKinds(t *testing.T, h hosting) {
	t.Helper()
	h.channel(h.person("alice"), "room", "public")
	plantEveryKind(h, nostrtest.PubKey("alice"))
	h.execSQL(`UPDATE ingest.events SET audience = NULL WHERE community_id = @community AND seq < 0`)
	const private = `[{"kinds":[9038,9060,9061,9062,30360,39010,39012,45011,48104]}]`
	for _, c := range []struct {
		reader, filter string
		want           int
	}{{"alice", private, 9}, {"bob", private, 0}, {"bob", `[{"kinds":[30180,45010]}]`, 2}} {
		_, body := h.post(c.reader, "/count", c.filter)
		require.Regexp(t, fmt.Sprintf(`"count":%d\b`, c.want), body, "%s: %s", c.reader, c.filter)
	}
}
