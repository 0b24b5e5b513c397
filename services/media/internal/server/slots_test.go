package server

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/media/internal/spool"
)

func acquireSlot(t *testing.T, s *uploadSlots, community tenant.ID, ip, key byte) *slot {
	t.Helper()
	network := netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, ip}), 32)
	sl, err := s.acquire(limit.QuotaOwner{Community: community, Person: nostr.PubKey{key}, Network: network})
	require.NoError(t, err)
	return sl
}

func TestSlot_LimitsShareOfSpool(t *testing.T) {
	s := newUploadSlots(nil, 128, 8, 0)
	var slots []*slot
	write := func(community tenant.ID, ip, key byte) error {
		sl := acquireSlot(t, s, community, ip, key)
		slots = append(slots, sl)
		_, err := sl.Write([]byte{0})
		return err
	}
	require.NoError(t, write(1, 1, 1))
	require.ErrorContains(t, write(1, 2, 1), "B per person)")
	require.NoError(t, write(1, 1, 2))
	require.ErrorContains(t, write(2, 1, 3), "B per IP address)")
	require.NoError(t, write(1, 2, 4))
	require.ErrorContains(t, write(1, 3, 6), "community")
	require.NoError(t, write(2, 3, 6))

	slots[0].release()
	require.NoError(t, write(1, 1, 1))
	for _, sl := range slots[1:] {
		sl.release()
	}
	for key := range byte(3) {
		require.NoError(t, write(1, key, key), "the community's whole share is free again")
	}
}

func TestSlot_DecodeBacklogDoesNotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newUploadSlots(nil, 128, 0, 0)
		started, finish := make(chan string, 16), make(chan error)
		defer close(finish)
		start := func(name string, sl *slot) {
			go sl.decode(t.Context(), func() error {
				started <- name
				return <-finish
			})
			synctest.Wait()
		}
		for key := range byte(8) {
			start("flood", acquireSlot(t, s, 1, 1, key))
		}
		start("same community", acquireSlot(t, s, 1, 2, 100))
		start("other community", acquireSlot(t, s, 2, 3, 100))
		finish <- nil
		finish <- nil
		require.Equal(t, []string{"flood", "other community", "same community"}, []string{<-started, <-started, <-started})
	})
}

// hoard starts uploads of the given size from a few addresses, with a new key each, until the
// community accepts no more.
func hoard(s *uploadSlots, community tenant.ID, addresses []byte, size int) {
	for key := range 256 {
		network := netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, addresses[key%len(addresses)]}), 32)
		quotaOwner := limit.QuotaOwner{Community: community, Person: nostr.PubKey{0, byte(key)}, Network: network}
		if sl, err := s.acquire(quotaOwner); err == nil {
			sl.Write(make([]byte, size))
		}
	}
}

func TestSlot_FewAddressesCannotTakeACommunitysSlots(t *testing.T) {
	s := newUploadSlots(nil, 128, 0, 0)
	hoard(s, 1, []byte{1, 2, 3, 4, 5, 6, 7, 8}, 0)
	acquireSlot(t, s, 1, 100, 100)
}

func TestSlot_FewAddressesCannotTakeTheReplicasSlots(t *testing.T) {
	s := newUploadSlots(nil, 128, 0, 0)
	for community := range byte(4) {
		hoard(s, tenant.ID(community+1), []byte{2 * community, 2*community + 1}, 0)
	}
	acquireSlot(t, s, 9, 100, 100)
}

func TestSlot_FewAddressesCannotTakeACommunitysSpool(t *testing.T) {
	s := newUploadSlots(nil, 128, 1024, 0)
	hoard(s, 1, []byte{1, 2, 3, 4, 5, 6, 7, 8}, 64)
	_, err := acquireSlot(t, s, 1, 100, 100).Write(make([]byte, 8))
	require.NoError(t, err)
}

// stalledUpload is a response whose read deadline applies to conn.
type stalledUpload struct {
	http.ResponseWriter
	conn net.Conn
}

func (w stalledUpload) SetReadDeadline(deadline time.Time) error {
	return w.conn.SetReadDeadline(deadline)
}

func TestReceiveBody_EndsAStalledUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		uploads, err := spool.New(t.TempDir(), 1<<20)
		require.NoError(t, err)
		s := &server{Deps: Deps{Spool: uploads}, cfg: Config{MaxBlobSize: 1 << 10}}
		conn, _ := net.Pipe()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/upload", conn)
		sl := acquireSlot(t, newUploadSlots(nil, 128, 1<<20, 0), 1, 1, 1)
		_, err = s.receiveBody(stalledUpload{httptest.NewRecorder(), conn}, r, sl)
		require.Equal(t, errcode.UploadTooSlow, fault.CodeOf(err))
	})
}
