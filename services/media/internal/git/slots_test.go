package git

import (
	"bytes"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

func TestSlots_LimitKeysAndCommunities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSlots(8)
		acquire := func(community tenant.ID, key byte) error {
			_, err := s.acquire(t.Context(), catalog.User{Community: community, PubKey: nostr.PubKey{key}})
			return err
		}
		// Each community gets half of what the others leave.
		for community, share := range []byte{4, 2, 1, 1, 0} {
			for key := range share {
				require.NoError(t, acquire(tenant.ID(community), key))
				require.Error(t, acquire(tenant.ID(community), key))
			}
			require.Error(t, acquire(tenant.ID(community), share))
		}
		time.AfterFunc(time.Second, func() { s.release(catalog.User{}) })
		require.NoError(t, acquire(4, 0))
	})
}

func TestKeepAlive_WritesEmptyPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		stop := keepAlive(t.Context(), slog.New(slog.DiscardHandler), &out)
		<-time.After(25 * time.Second)
		stop()
		require.Equal(t, "0005\x010005\x01", out.String())
	})
}
