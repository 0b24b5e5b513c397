package chat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestImport_OwnerlessChannelIsManagedByItsMembers(t *testing.T) {
	f := storetest.New(t).WithKey()
	carol := nostrtest.PubKey("carol")
	source, v := channel.ParseState([]*nostr.Event{
		{Kind: nostr.KindChannelMetadata, Tags: nostr.Tags{{"d", "hall"}, {"private"}}},
		{Kind: nostr.KindChannelMembers, Tags: nostr.Tags{{"p", nostrtest.PubKey("bob").String()}, {"p", carol.String()}}},
	})
	require.True(t, v.Accepted())
	_, err := f.Events.Modify(t.Context(), f.Community, nostr.PubKey{}, func(tx *txn.Tx) error {
		_, _, err := source.Import(t.Context(), tx)
		return err
	})
	require.NoError(t, err)
	f.Moderate(moderation.BanPubKey(carol))
	require.Equal(t, rolesByKey("bob", "member", "carol", "member"), membersOf(f, "hall"))
	f.MustSend("bob", nostr.KindPutUser, "hall", storetest.P("bob"), nostrtest.Tag("role", "owner"))
}
