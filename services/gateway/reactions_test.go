package gateway_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestReactions_ShareWritesInAStorm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "bob")
		c.Send(`["REQ","s",{"#h":["a"],"limit":0}]`)
		c.ExpectEOSE("s")
		var seq uint64
		framesAfter := func(kind nostr.Kind) int {
			seq++
			content := nostrtest.Content(strconv.FormatUint(seq, 10))
			gw.Fanouts[0].Publish(seq, gatewaytest.Envelope(t, "a", nostrtest.Kind(kind), content))
			synctest.Wait()
			return len(c.Frames)
		}
		for n := 1; n <= 30; n++ {
			require.Equal(t, n, framesAfter(nostr.KindReaction), "ten a second must not wait")
			elapse(100 * time.Millisecond)
		}
		for n := 31; n <= 40; n++ {
			require.Equal(t, n, framesAfter(nostr.KindReaction), "ten at once must not wait")
		}
		for range 5 {
			require.Equal(t, 40, framesAfter(nostr.KindReaction))
			elapse(50 * time.Millisecond)
		}
		require.Len(t, c.Frames, 45)

		require.Equal(t, 45, framesAfter(nostr.KindReaction))
		require.Equal(t, 47, framesAfter(nostr.KindChat), "a message must not wait, or overtake a reaction")
		elapse(200 * time.Millisecond)
		require.Equal(t, 48, framesAfter(nostr.KindReaction), "the storm has ended")
	})
}
