package chat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestAgentsChannel_IsNotManagedByAnOwnerWhoBecameAGuest(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.PutMember(f.Community, "bob", access.RoleMember)
	f.PutMember(f.Community, "agent", access.RoleMember)
	require.NoError(t, f.Attest(f.Community, "agent", "bob", time.Time{}))
	den := nostrtest.Channel("den")
	f.MustAccept(f.Command(f.Community, "agent", nostr.KindCreateChannel, den))
	f.MustAccept(f.Command(f.Community, "bob", nostr.KindJoinRequest, den))
	f.MustAccept(f.Command(f.Community, "bob", nostr.KindEditMetadata, den, nostrtest.Tag("name", "lair")))

	f.PutMember(f.Community, "bob", access.RoleGuest)
	require.False(t, f.Submit(f.Command(f.Community, "bob", nostr.KindDeleteChannel, den)).Accepted())
}
