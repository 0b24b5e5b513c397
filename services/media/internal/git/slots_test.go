package git

import (
	"bytes"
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
		for community := range tenant.ID(2) {
			for key := range byte(4) {
				require.NoError(t, acquire(community, key))
				require.Error(t, acquire(community, key))
			}
			require.Error(t, acquire(community, 4))
		}
		require.Error(t, acquire(2, 0))
		time.AfterFunc(time.Second, func() { s.release(catalog.User{}) })
		require.NoError(t, acquire(2, 0))
	})
}

func TestKeepAlive_WritesEmptyPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		stop := keepAlive(&out)
		<-time.After(25 * time.Second)
		stop()
		require.Equal(t, "0005\x010005\x01", out.String())
	})
}
