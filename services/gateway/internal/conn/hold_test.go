package conn_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

func TestHoldEvents_LeaveTogetherAndInOrder(t *testing.T) {
	for name, tc := range map[string]struct {
		then func(*peer)
		wait time.Duration
	}{
		"alone":           {func(*peer) {}, 1100 * time.Millisecond},
		"before an event": {func(p *peer) { p.conn.SendEvents(text("next")) }, 0},
		"before a reply":  {func(p *peer) { p.conn.SendControl(text("next")) }, 0},
		"before a close":  {func(p *peer) { p.conn.Close(websocket.StatusGoingAway, "", metrics.OutcomeRestart) }, 0},
		"filling the queue": {func(p *peer) {
			p.conn.HoldEvents(text("3"), text("4"), text("5"))
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := serve(t, config(), &handler{})
				start := time.Now()
				for i := range 3 {
					require.True(t, p.conn.HoldEvents(text(strconv.Itoa(i))))
				}
				tc.then(p)
				for i := range 3 {
					_, s := p.read()
					require.Equal(t, strconv.Itoa(i), s)
					require.Equal(t, tc.wait, time.Since(start))
				}
			})
		})
	}
}

func TestPing_FollowsOnlySilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, config(), &handler{})
		for range 10 {
			<-time.After(10 * time.Second)
			p.write(opText, "request")
			<-p.h.messages
			p.conn.SendControl(text("response"))
			_, s := p.read()
			require.Equal(t, "response", s)
		}
		start := time.Now()
		op, _ := p.read()
		require.EqualValues(t, opPing, op)
		require.Equal(t, 30*time.Second, time.Since(start))
	})
}
