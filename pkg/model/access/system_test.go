package access_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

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
