package sdk

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

func TestSortChronologically_PutsRepliesAfterParents(t *testing.T) {
	event := func(n byte, at int64, refs ...byte) Event {
		e := &nostr.Event{ID: nostr.ID{n}, CreatedAt: at}
		for _, id := range refs {
			e.Tags = append(e.Tags, nostr.Tag{"e", nostr.ID{id}.String()})
		}
		return Event{Event: e}
	}
	events := []Event{
		event(9, 7),
		event(1, 5, 2, 3), // replies to 3 in thread 2
		event(4, 5, 1),
		event(3, 5, 2),
		event(2, 5),
		event(8, 4, 9), // the timestamp takes precedence over the reference
		event(6, 6, 2), // refers to an earlier second
		event(7, 5, 7), // a cycle, which real IDs cannot form
	}
	SortChronologically(events)
	var ids []byte
	for _, m := range events {
		ids = append(ids, m.ID[0])
	}
	require.Equal(t, []byte{8, 2, 3, 1, 4, 7, 6, 9}, ids)
}
