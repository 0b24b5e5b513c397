package query

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

func TestPlan_DerivesTopics(t *testing.T) {
	t.Parallel()
	e := &Executor{cfg: Config{MaxChannels: 4, MaxLimit: 500, DefaultLimit: 500}}
	longestID := strings.Repeat("abcXYZ019_-", nostr.MaxChannelID)[:nostr.MaxChannelID]
	plan := func(frame string) (*Plan, error) {
		f, err := wire.Decode([]byte(frame), wire.DefaultLimits())
		require.NoError(t, err)
		return e.Plan(nil, f.Filters)
	}
	type topics = []string
	for _, tt := range []struct {
		name, frame string
		want        topics
		filters     int
		stored      bool
		reason      fault.Reason
	}{
		{"global", `["REQ","s",{}]`, topics{""}, 1, true, 0},
		{"two global", `["REQ","s",{"kinds":[1]},{"kinds":[2]}]`, topics{""}, 2, true, 0},
		{"channels", `["REQ","s",{"#h":["a","b"]},{"#h":["b"]}]`, topics{"a", "b"}, 2, true, 0},
		{"channel and global", `["REQ","s",{"#h":["a"]},{}]`, topics{"", "a"}, 2, true, 0},
		{"duplicate channel", `["REQ","s",{"#h":["a","a"]}]`, topics{"a"}, 1, true, 0},
		{"upper case H is another tag", `["REQ","s",{"#H":["no channel!"]}]`, topics{""}, 1, true, 0},
		{"matches nothing", `["REQ","s",{"kinds":[],"#h":["a"]}]`, nil, 0, false, 0},
		{"empty #h matches nothing", `["REQ","s",{"#h":[]}]`, nil, 0, false, 0},
		{"live only", `["REQ","s",{"limit":0}]`, topics{""}, 1, false, 0},
		{"one stored", `["REQ","s",{"limit":0},{"limit":1}]`, topics{""}, 2, true, 0},
		{"longest id", `["REQ","s",{"#h":["` + longestID + `"]}]`, topics{longestID}, 1, true, 0},
		{"id too long", `["REQ","s",{"#h":["` + longestID + `x"]}]`, nil, 0, false, fault.Invalid},
		{"bad character", `["REQ","s",{"#h":["a b"]}]`, nil, 0, false, fault.Invalid},
		{"not ASCII", `["REQ","s",{"#h":["ä"]}]`, nil, 0, false, fault.Invalid},
		{"invalid channel in unmatchable filter", `["REQ","s",{"kinds":[],"#h":["a b"]}]`, nil, 0, false, fault.Invalid},
		{"too many channels", `["REQ","s",{"#h":["a","b","c"]},{"#h":["a","b"]}]`, nil, 0, false, fault.Invalid},
		{"search is stored only", `["REQ","s",{"search":"x","#h":["a"]},{"search":"y"}]`, nil, 2, true, 0},
		{"mixed search", `["REQ","s",{"search":"x"},{"#h":["a"]}]`, nil, 0, false, fault.Invalid},
		{"invalid channel in search", `["REQ","s",{"search":"x","#h":["a b"]}]`, nil, 0, false, fault.Invalid},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p, err := plan(tt.frame)
			require.Equal(t, tt.reason, fault.ReasonOf(err))
			if err != nil {
				return
			}
			require.Equal(t, tt.want, p.Topics)
			require.Len(t, p.filters, tt.filters)
			require.Equal(t, tt.stored, p.stored)
		})
	}
}
