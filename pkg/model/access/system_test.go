package access_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// askedIfClosed stands for a read's reach. It differs between the model's communities.
const askedIfClosed = `mc.access = 'closed'`

var (
	channelTypes = objects{"ch", `(SELECT mc.id AS community_id, unnest('{stream,dm,system}'::text[]) AS type)`, `ch.type`}

	// typedEvents are named after their kind and their t tag.
	typedEvents = objects{"e", `(SELECT mc.id AS community_id, kind, type,
		ARRAY[ingest.index_key(mc.id, 't', convert_to(type, 'UTF8'))] AS tag_keys
		FROM unnest('{9,44100,44101}'::int[]) AS kind, unnest('{stream,system}'::text[]) AS type)`, `e.kind || e.type`}
)

var systemProbes = []probe{
	userProbe("ReachedChannel", access.ReachedChannel("ch", askedIfClosed), channelTypes,
		func(c *community, _, channelType string) any {
			return c.settings().Closed || channelType != access.SystemType
		}),
	// The model has no system channel, so this shows that the rule gives no other access than ReadableEvent.
	eventProbe("ReachedEvent", access.ReachedEvent(askedIfClosed), reader.seesChannelOf),
	userProbe("ReachedNotice", access.ReachedNotice(`'{system}'::text[]`), typedEvents,
		func(_ *community, _, name string) any { return name != "44100system" && name != "44101system" }),
}

// systemGoForms are the declarations of system.go that have no SQL.
var systemGoForms = []string{
	"Has", "HistoryNotices", "Mentions", "OmittedNotices", "ReachFor",
	"ReachOf", "SystemEvents", "SystemNotices", "SystemType",
}

func TestOmittedNotices_ReplaceTheTagOnlyForChatNotices(t *testing.T) {
	notices := []nostr.Kind{nostr.KindMemberAdded, nostr.KindMemberRemoved}
	for name, tt := range map[string]struct {
		kinds          []nostr.Kind
		types, omitted []string
		replaces       bool
	}{
		"no tag":      {notices, nil, []string{"system"}, false},
		"system":      {notices, []string{"system"}, nil, false},
		"a chat":      {notices, []string{"dm", "group"}, []string{"system", "stream", "forum", "workflow"}, true},
		"all":         {notices, []string{"stream", "forum", "dm", "workflow", "system"}, nil, true},
		"other kinds": {append(notices, nostr.KindChat), []string{"dm"}, []string{"system"}, false},
	} {
		f := nostr.Filter{Kinds: tt.kinds}
		if tt.types != nil {
			f.Tags = []nostr.TagCondition{{Name: 't', Values: tt.types}}
		}
		omitted, replaces := access.OmittedNotices(&f)
		require.ElementsMatch(t, tt.omitted, omitted, name)
		require.Equal(t, tt.replaces, replaces, name)
	}
}
