package e2e_test

import (
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// checkLookups covers the filters whose result is not a list of stored events.
func (mx *accessMatrix) checkLookups() {
	mx.Helper()
	for _, reader := range matrixReaders {
		post := func(fields string) (int, string) {
			return e2e.Post(mx.T, mx.c.Gateway(1), mx.host, user(mx.T, reader), "/query", "[{"+fields+"}]")
		}
		self := nostrtest.PubKey(user(mx.T, reader)).String()
		status, snapshot := post(`"kinds":[30078],"authors":["` + self + `"],"read_state_snapshot":1`)
		require.Equal(mx, reader != "nonmember", status == http.StatusOK, snapshot)
		for i := range mx.events {
			e := &mx.events[i]
			canRead := mx.canRead(reader, e)
			require.Equal(mx, canRead && e.Kind == nostr.KindReadState, strings.Contains(snapshot, `"id":"`+e.ID.String()),
				"%s, snapshot: kind %d", reader, e.Kind)
			if e.Kind != nostr.KindChat {
				continue
			}
			named := `"ids":["` + e.ID.String() + `"],"#h":["` + e.channel + `"]`
			_, body := post(named + `,"kinds":[9],"effective_edit":1`)
			require.Equal(mx, canRead, strings.Contains(body, searchWord), "%s, edit in %q: %s", reader, e.channel, body)
			root := mx.roots[e.channel].ID
			_, body = post(named + `,"kinds":[39005],"resolve_thread_roots":true`)
			require.Equal(mx, canRead && e.ID != root, strings.Contains(body, root.String()),
				"%s, root in %q: %s", reader, e.channel, body)
		}
	}
}
